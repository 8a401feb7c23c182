#include "io-real/tls/own_chain.h"

#include <arpa/inet.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <ctime>

#include "io-real/tls/openssl.h"

namespace mortar::tls {
namespace {

std::string distinguished_name(const X509_NAME* name) {
    const OwnedBio bio(BIO_new(BIO_s_mem()));
    MORTAR_ASSERT(bio != nullptr);
    X509_NAME_print_ex(bio.get(), name, 0, XN_FLAG_RFC2253);
    return written_text(bio.get());
}

std::tm calendar_time(const ASN1_TIME* time) {
    std::tm calendar{};
    ASN1_TIME_to_tm(time, &calendar);
    return calendar;
}

// The own certificate, then the others of its file.
std::vector<X509*> certificates_of_file(const Context& context) {
    std::vector<X509*> certificates = {SSL_CTX_get0_certificate(context.get())};
    MORTAR_ASSERT(certificates.front() != nullptr);
    STACK_OF(X509)* chain = nullptr;
    SSL_CTX_get0_chain_certs(context.get(), static_cast<void*>(&chain));
    for (int i = 0; i < sk_X509_num(chain); ++i)
        certificates.push_back(sk_X509_value(chain, i));
    return certificates;
}

CertificateInfo certificate_info(X509* certificate, const std::vector<X509*>& file) {
    const auto found = std::ranges::find_if(
        file, [certificate](const X509* each) { return X509_cmp(each, certificate) == 0; });
    std::tm end = calendar_time(X509_get0_notAfter(certificate));
    return {distinguished_name(X509_get_subject_name(certificate)),
            distinguished_name(X509_get_issuer_name(certificate)),
            fmt::format("{:%F %T} UTC", calendar_time(X509_get0_notBefore(certificate))),
            fmt::format("{:%F %T} UTC", end),
            static_cast<std::uint64_t>(std::max<std::time_t>(::timegm(&end), 0)),
            X509_self_signed(certificate, 0) == 1,
            found == file.end() ? 0 : static_cast<std::size_t>(found - file.begin()) + 1};
}

ChainFault::Kind fault_kind(int error) {
    switch (error) {
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
        case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
        case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
            return ChainFault::Kind::UNTRUSTED;
        case X509_V_ERR_CERT_HAS_EXPIRED:
            return ChainFault::Kind::EXPIRED;
        case X509_V_ERR_CERT_NOT_YET_VALID:
            return ChainFault::Kind::NOT_YET_VALID;
        case X509_V_ERR_INVALID_PURPOSE:
            return ChainFault::Kind::WRONG_USAGE;
        default:
            return ChainFault::Kind::OTHER;
    }
}

struct Verification {
    std::vector<X509*> file;
    ChainReport report;

    void add(int error, X509* certificate) {
        ChainFault fault{fault_kind(error), certificate_info(certificate, file),
                         X509_verify_cert_error_string(error)};
        const auto is_same = [&fault](const ChainFault& other) {
            return other.kind == fault.kind &&
                   other.certificate.position == fault.certificate.position;
        };
        if (std::ranges::none_of(report.faults, is_same)) report.faults.push_back(std::move(fault));
    }

    // Goes on after a fault, so that one does not hide another.
    static int on_step(int is_good, X509_STORE_CTX* store) {
        auto* self = static_cast<Verification*>(X509_STORE_CTX_get_app_data(store));
        X509* const current = X509_STORE_CTX_get_current_cert(store);
        if (is_good == 0)
            self->add(X509_STORE_CTX_get_error(store), current ? current : self->file.front());
        return 1;
    }
};

bool dialer_accepts(X509* certificate, const std::string& host) {
    constexpr int NOT_AN_ADDRESS = -2;
    const int as_address = X509_check_ip_asc(certificate, host.c_str(), 0);
    if (as_address != NOT_AN_ADDRESS) return as_address == 1;
    return X509_check_host(certificate, host.data(), host.size(), 0, nullptr) == 1;
}

std::vector<X509*> root_authorities(const Context& context) {
    std::vector<X509*> roots;
    const auto* objects = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context.get()));
    for (int i = 0; i < sk_X509_OBJECT_num(objects); ++i) {
        X509* const certificate = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));
        if (certificate == nullptr) continue;
        // `openssl x509 -addtrust` makes a root of any certificate.
        if (X509_self_signed(certificate, 0) == 1 || X509_get0_trust_objects(certificate))
            roots.push_back(certificate);
    }
    return roots;
}

}  // namespace

bool ChainReport::is_trusted() const {
    return std::ranges::count(faults, ChainFault::Kind::UNTRUSTED, &ChainFault::kind) == 0;
}

ChainReport verify_own_chain(const Context& context, Usage usage) {
    return verify_chain_by(context, context, usage);
}

ChainReport verify_chain_by(const Context& verifier, const Context& context, Usage usage) {
    Verification verification{certificates_of_file(context), {}};
    const std::vector<X509*>& file = verification.file;
    STACK_OF(X509)* sent = nullptr;
    SSL_CTX_get0_chain_certs(context.get(), static_cast<void*>(&sent));
    const std::unique_ptr<X509_STORE_CTX, Releaser<X509_STORE_CTX_free>> store(
        X509_STORE_CTX_new());
    const bool is_ready =
        store && X509_STORE_CTX_init(store.get(), SSL_CTX_get_cert_store(verifier.get()),
                                     file.front(), sent) == 1;
    MORTAR_ASSERT(is_ready);
    // What libssl sets for a handshake.
    X509_STORE_CTX_set_default(store.get(), usage == Usage::SERVER ? "ssl_server" : "ssl_client");
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(store.get()),
                                     SSL_CTX_get_security_level(context.get()));
    X509_STORE_CTX_set_app_data(store.get(), &verification);
    X509_STORE_CTX_set_verify_cb(store.get(), Verification::on_step);
    if (X509_verify_cert(store.get()) != 1)
        verification.add(X509_STORE_CTX_get_error(store.get()), file.front());
    ERR_clear_error();

    ChainReport& report = verification.report;
    const STACK_OF(X509)* path = X509_STORE_CTX_get0_chain(store.get());
    for (int i = 0; i < sk_X509_num(path); ++i) {
        X509* const certificate = sk_X509_value(path, i);
        report.path.push_back(certificate_info(certificate, file));
        // OpenSSL skips the dates of the last certificate of an incomplete chain.
        if (X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0)
            verification.add(X509_V_ERR_CERT_HAS_EXPIRED, certificate);
        if (X509_cmp_current_time(X509_get0_notBefore(certificate)) > 0)
            verification.add(X509_V_ERR_CERT_NOT_YET_VALID, certificate);
    }
    for (X509* const certificate : file) {
        CertificateInfo info = certificate_info(certificate, file);
        if (std::ranges::count(report.path, info.position, &CertificateInfo::position) == 0)
            report.unused.push_back(std::move(info));
    }
    return std::move(report);
}

bool own_certificate_names(const Context& context, const std::string& host) {
    return dialer_accepts(certificates_of_file(context).front(), host);
}

std::string own_certificate_hosts(const Context& context) {
    const std::unique_ptr<GENERAL_NAMES, Releaser<GENERAL_NAMES_free>> names(
        static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificates_of_file(context).front(),
                                                     NID_subject_alt_name, nullptr, nullptr)));
    std::vector<std::string> hosts;
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
        int type = 0;
        const void* value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type);
        if (type != GEN_DNS && type != GEN_IPADD) continue;
        const auto* string = static_cast<const ASN1_STRING*>(value);
        const auto size = static_cast<std::size_t>(ASN1_STRING_length(string));
        std::array<char, INET6_ADDRSTRLEN> address{};
        if (type == GEN_DNS) {
            const OwnedBio bio(BIO_new(BIO_s_mem()));
            MORTAR_ASSERT(bio != nullptr);
            ASN1_STRING_print_ex(bio.get(), string, ASN1_STRFLGS_ESC_CTRL | ASN1_STRFLGS_ESC_MSB);
            hosts.push_back("DNS:" + written_text(bio.get()));
        } else if (size == sizeof(in_addr) || size == sizeof(in6_addr)) {
            inet_ntop(size == sizeof(in_addr) ? AF_INET : AF_INET6, ASN1_STRING_get0_data(string),
                      address.data(), address.size());
            hosts.push_back(fmt::format("IP:{}", address.data()));
        }
    }
    return fmt::format("{}", fmt::join(hosts, ", "));
}

bool has_root_authority(const Context& context) {
    return !root_authorities(context).empty();
}

bool pins_host(const Context& context, const std::string& host) {
    return std::ranges::any_of(root_authorities(context),
                               [&host](X509* root) { return dialer_accepts(root, host); });
}

}  // namespace mortar::tls
