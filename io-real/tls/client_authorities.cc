#include "io-real/tls/client_authorities.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <ctime>

#include "core/base/hash.h"
#include "io-real/tls/issuers.h"
#include "io-real/tls/openssl.h"
#include "io-real/tls/pem_file.h"
#include "io-real/tls/subject_name.h"

namespace mortar::tls {
namespace {

constexpr std::size_t QUOTED_NAME_BYTES_MAX = 255;
// Java refuses a handshake message of more than 32 KiB.
constexpr int ANNOUNCED_NAMES_BYTES_MAX = 30'000;

std::string utc_text(const ASN1_TIME* time) {
    std::tm calendar{};
    ASN1_TIME_to_tm(time, &calendar);
    return fmt::format("{:%F %T} UTC", calendar);
}

std::string quoted_subject(const X509* certificate) {
    return quoted_name(java_name(X509_get_subject_name(certificate)));
}

// An authority that is renewed with the same name and key stays the same.
std::string anchor_of(const X509* certificate) {
    const ASN1_BIT_STRING* const key = X509_get0_pubkey_bitstr(certificate);
    const ByteSpan bytes = std::as_bytes(
        std::span(ASN1_STRING_get0_data(key), static_cast<std::size_t>(ASN1_STRING_length(key))));
    return to_hex(sha256(bytes)) + java_name(X509_get_subject_name(certificate));
}

std::vector<X509*> certificates_in(X509_STORE* store) {
    std::vector<X509*> certificates;
    const auto* objects = X509_STORE_get0_objects(store);
    for (int i = 0; i < sk_X509_OBJECT_num(objects); ++i) {
        if (X509* const each = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i)))
            certificates.push_back(each);
    }
    return certificates;
}

std::string fault_text(int error, const X509* certificate) {
    switch (error) {
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return "has expired, on " + utc_text(X509_get0_notAfter(certificate));
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return "is not yet valid: not before " + utc_text(X509_get0_notBefore(certificate));
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
            return "has the unknown issuer " +
                   quoted_name(java_name(X509_get_issuer_name(certificate))) +
                   ", which is not a trusted authority";
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
            return "is self-signed, and not a trusted authority";
        case X509_V_ERR_CERT_SIGNATURE_FAILURE:
            return "was not signed by the trusted authority " +
                   quoted_name(java_name(X509_get_issuer_name(certificate))) +
                   ", but by another of that name";
        case X509_V_ERR_INVALID_PURPOSE:
            return "does not allow client authentication (clientAuth)";
        case X509_V_ERR_INVALID_CA:
            return "may not issue certificates, because it lacks CA:TRUE or keyCertSign";
        case X509_V_ERR_INVALID_NON_CA:
            return "has CA:TRUE, which makes it an authority that can issue a certificate for any "
                   "user; in kafka_client_ca_file, replace it by one with "
                   "basicConstraints=critical,CA:FALSE";
        default:
            return std::string("fails verification: ") + X509_verify_cert_error_string(error);
    }
}

// At the top of a chain, OpenSSL also takes keyCertSign without basic constraints, and any self-signed certificate of version 1.
bool may_issue(X509* certificate) {
    return (X509_get_extension_flags(certificate) & EXFLAG_CA) != 0;
}

// OpenSSL calls it for each fault, and for each good certificate from the authority down to the client's own.
int on_client_certificate(int is_good, X509_STORE_CTX* store) {
    const auto* ssl = static_cast<const SSL*>(
        X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
    ClientVerdict& verdict = *static_cast<ClientVerdict*>(SSL_get_app_data(ssl));
    const X509* const own = X509_STORE_CTX_get0_cert(store);
    const X509* rejected = X509_STORE_CTX_get_current_cert(store);
    if (is_good != 0) {
        if (X509_STORE_CTX_get_error_depth(store) > 0) return 1;
        // What the client has sent may continue above the first trusted certificate.
        const STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(store);
        const int trusted_at =
            std::min(X509_STORE_CTX_get_num_untrusted(store), sk_X509_num(chain) - 1);
        X509* const anchor = sk_X509_value(chain, trusted_at);
        // An operator who lists a client's own certificate does not expect that its holder can issue one for any user.
        if (may_issue(anchor) == (trusted_at > 0)) {
            verdict.subject = java_name(X509_get_subject_name(own));
            verdict.anchor = anchor_of(anchor);
            return 1;
        }
        X509_STORE_CTX_set_error(
            store, trusted_at > 0 ? X509_V_ERR_INVALID_CA : X509_V_ERR_INVALID_NON_CA);
        rejected = trusted_at > 0 ? anchor : own;
    }
    if (rejected == nullptr) rejected = own;
    verdict.anchor.clear();
    verdict.refusal =
        fmt::format("the client certificate {} is refused: {} {}", quoted_subject(own),
                    rejected == own ? "it" : "its authority " + quoted_subject(rejected),
                    fault_text(X509_STORE_CTX_get_error(store), rejected));
    return 0;
}

// A Java client that has several certificates chooses by these names. Without any, it sends its first.
void announce_authorities(SSL* ssl, X509_STORE* store) {
    const std::vector<X509*> authorities = certificates_in(store);
    int bytes = 0;
    for (const X509* each : authorities)
        bytes += 2 + i2d_X509_NAME(X509_get_subject_name(each), nullptr);
    if (bytes > ANNOUNCED_NAMES_BYTES_MAX) return;
    for (X509* const each : authorities)
        SSL_add_client_CA(ssl, each);
}

}  // namespace

Result<std::shared_ptr<const ClientAuthorities>> ClientAuthorities::load(const std::string& file) {
    const auto loaded = std::make_shared<ClientAuthorities>();
    loaded->store_ = {X509_STORE_new(), X509_STORE_free};
    X509_STORE* const store = loaded->store_.get();
    MORTAR_ASSERT(store != nullptr);
    const auto refuse = [&file](const std::string& why) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "cannot read certificates (PEM) from " + file + ": " + why);
    };
    if (X509_STORE_load_file(store, file.c_str()) != 1)
        return refuse(explain_pem_file(file, PemContent::CERTIFICATES, take_reason()));
    X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    choose_issuers_by_signature(store);
    const std::vector<X509*> authorities = certificates_in(store);
    // OpenSSL loads these too, and an operator would take them for enforced.
    if (std::ssize(authorities) < sk_X509_OBJECT_num(X509_STORE_get0_objects(store)))
        return refuse("it holds a revocation list, and those are not checked; remove it");
    for (const X509* each : authorities) {
        loaded->anchors_.insert(anchor_of(each));
        const bool has_expired = X509_cmp_current_time(X509_get0_notAfter(each)) < 0;
        if (!has_expired && X509_cmp_current_time(X509_get0_notBefore(each)) < 0) continue;
        const int fault = has_expired ? X509_V_ERR_CERT_HAS_EXPIRED : X509_V_ERR_CERT_NOT_YET_VALID;
        loaded->warnings_.push_back(fmt::format("{}: the authority {} {}", file,
                                                quoted_subject(each), fault_text(fault, each)));
    }
    return std::shared_ptr<const ClientAuthorities>(loaded);
}

void ClientAuthorities::ask(SSL* ssl, bool is_required, ClientVerdict& verdict) const {
    // Otherwise OpenSSL would verify with the authorities of the nodes.
    const bool is_set =
        SSL_set1_verify_cert_store(ssl, store_.get()) == 1 && SSL_set_app_data(ssl, &verdict) == 1;
    MORTAR_ASSERT(is_set);
    SSL_set_verify(ssl, SSL_VERIFY_PEER | (is_required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
                   on_client_certificate);
    announce_authorities(ssl, store_.get());
}

std::string quoted_name(std::string_view name) {
    return fmt::format("'{}{}'", name.substr(0, QUOTED_NAME_BYTES_MAX),
                       name.size() > QUOTED_NAME_BYTES_MAX ? "..." : "");
}

}  // namespace mortar::tls
