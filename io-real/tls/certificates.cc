#include "io-real/tls/certificates.h"

#include <fmt/format.h>
#include <openssl/pem.h>

#include <ctime>
#include <utility>

#include "io-real/tls/openssl.h"

namespace mortar::tls {
namespace {

// The machines that verify a new certificate may have slower clocks.
constexpr int BACKDATE_DAYS = 1;
constexpr int SERIAL_BITS = 127;

using OwnedKey = std::unique_ptr<EVP_PKEY, Releaser<EVP_PKEY_free>>;
using OwnedX509 = std::unique_ptr<X509, Releaser<X509_free>>;

struct KeyAndCertificate {
    OwnedKey key;
    OwnedX509 certificate;
};

Error certificate_error(std::string why) {
    ERR_clear_error();
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

Result<void> openssl_step(bool succeeded, const char* what) {
    if (succeeded) return {};
    return certificate_error(fmt::format("OpenSSL cannot {}: {}", what, take_reason()));
}

// Otherwise OpenSSL would prompt on the terminal.
int no_passphrase(char* /*into*/, int /*size*/, int /*is_writing*/, void* /*context*/) {
    return -1;
}

OwnedBio pem_reader(const std::string& pem) {
    return OwnedBio(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
}

OwnedX509 parse_certificate(const std::string& pem) {
    return OwnedX509(PEM_read_bio_X509(pem_reader(pem).get(), nullptr, no_passphrase, nullptr));
}

Result<Certificate> encode_certificate(const X509* certificate) {
    const OwnedBio bio(BIO_new(BIO_s_mem()));
    std::tm end{};
    MORTAR_TRY(openssl_step(bio && PEM_write_bio_X509(bio.get(), certificate) == 1 &&
                                ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1,
                            "encode a certificate"));
    return Certificate{written_text(bio.get()), fmt::format("{}-{:02}-{:02}", end.tm_year + 1900,
                                                            end.tm_mon + 1, end.tm_mday)};
}

Result<Credentials> encode_credentials(const KeyAndCertificate& pair) {
    Certificate certificate = MORTAR_TRY(encode_certificate(pair.certificate.get()));
    const OwnedBio bio(BIO_new(BIO_s_mem()));
    MORTAR_TRY(openssl_step(bio && PEM_write_bio_PrivateKey(bio.get(), pair.key.get(), nullptr,
                                                            nullptr, 0, nullptr, nullptr) == 1,
                            "encode a key"));
    return Credentials{std::move(certificate), written_text(bio.get())};
}

Result<KeyAndCertificate> parse_authority(const Credentials& authority) {
    KeyAndCertificate parsed{OwnedKey(PEM_read_bio_PrivateKey(pem_reader(authority.key_pem).get(),
                                                              nullptr, no_passphrase, nullptr)),
                             parse_certificate(authority.certificate.pem)};
    if (!parsed.certificate) return certificate_error("the CA certificate is not valid PEM");
    if (!parsed.key) return certificate_error("the CA key is not valid PEM, or has a passphrase");
    if (X509_check_private_key(parsed.certificate.get(), parsed.key.get()) != 1)
        return certificate_error("the CA key does not belong to the CA certificate");
    if (X509_cmp_current_time(X509_get0_notAfter(parsed.certificate.get())) <= 0)
        return certificate_error("the CA certificate has expired");
    return parsed;
}

Result<KeyAndCertificate> unsigned_certificate(const std::string& common_name) {
    KeyAndCertificate pair{OwnedKey(EVP_EC_gen("P-256")), OwnedX509(X509_new())};
    X509* const certificate = pair.certificate.get();
    MORTAR_TRY(openssl_step(
        pair.key && certificate != nullptr && X509_set_version(certificate, X509_VERSION_3) == 1 &&
            X509_set_pubkey(certificate, pair.key.get()) == 1 &&
            X509_NAME_add_entry_by_NID(
                X509_get_subject_name(certificate), NID_commonName, MBSTRING_UTF8,
                reinterpret_cast<const unsigned char*>(common_name.c_str()), -1, -1, 0) == 1,
        "create a key and its certificate"));
    return pair;
}

Result<void> add_extension(X509* certificate, X509* issuer, int nid, const char* value) {
    X509V3_CTX context{};
    X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
    const std::unique_ptr<X509_EXTENSION, Releaser<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, nid, value));
    return openssl_step(extension && X509_add_ext(certificate, extension.get(), -1) == 1,
                        "add an extension");
}

// Not through add_extension, whose syntax would give a comma in a host a meaning.
Result<void> add_hosts(X509* certificate, const std::vector<std::string>& hosts) {
    const std::unique_ptr<GENERAL_NAMES, Releaser<GENERAL_NAMES_free>> names(GENERAL_NAMES_new());
    for (const std::string& host : hosts) {
        const std::unique_ptr<ASN1_OCTET_STRING, Releaser<ASN1_OCTET_STRING_free>> address(
            a2i_IPADDRESS(host.c_str()));
        GENERAL_NAME* const name = a2i_GENERAL_NAME(nullptr, nullptr, nullptr,
                                                    address ? GEN_IPADD : GEN_DNS, host.c_str(), 0);
        const bool is_added =
            names && name != nullptr && sk_GENERAL_NAME_push(names.get(), name) > 0;
        if (!is_added) GENERAL_NAME_free(name);
        MORTAR_TRY(openssl_step(is_added, "encode a host"));
    }
    return openssl_step(
        X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, 0) == 1,
        "add the hosts");
}

// Also sets the serial number and the validity period.
Result<void> sign_certificate(X509* certificate, const KeyAndCertificate& issuer,
                              std::uint32_t valid_days) {
    const std::unique_ptr<BIGNUM, Releaser<BN_free>> serial(BN_new());
    MORTAR_TRY(openssl_step(
        serial && BN_rand(serial.get(), SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
            BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr,
        "choose a serial number"));
    MORTAR_TRY(openssl_step(
        X509_time_adj_ex(X509_getm_notBefore(certificate), -BACKDATE_DAYS, 0, nullptr) != nullptr &&
            X509_time_adj_ex(X509_getm_notAfter(certificate), static_cast<int>(valid_days), 0,
                             nullptr) != nullptr,
        "set the validity period"));
    const ASN1_TIME* const issuer_end = X509_get0_notAfter(issuer.certificate.get());
    if (ASN1_TIME_compare(X509_get0_notAfter(certificate), issuer_end) > 0)
        MORTAR_TRY(
            openssl_step(X509_set1_notAfter(certificate, issuer_end) == 1, "set the expiry"));
    return openssl_step(
        X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.get())) == 1 &&
            X509_sign(certificate, issuer.key.get(), EVP_sha256()) > 0,
        "sign a certificate");
}

}  // namespace

Result<Credentials> create_authority(const std::string& common_name, std::uint32_t valid_days) {
    const KeyAndCertificate authority = MORTAR_TRY(unsigned_certificate(common_name));
    X509* const own = authority.certificate.get();
    MORTAR_TRY(add_extension(own, own, NID_basic_constraints, "critical,CA:TRUE,pathlen:0"));
    MORTAR_TRY(add_extension(own, own, NID_key_usage, "critical,keyCertSign,cRLSign"));
    MORTAR_TRY(add_extension(own, own, NID_subject_key_identifier, "hash"));
    MORTAR_TRY(sign_certificate(own, authority, valid_days));
    return encode_credentials(authority);
}

Result<Credentials> issue_certificate(const Credentials& authority, const std::string& common_name,
                                      const std::vector<std::string>& hosts,
                                      std::uint32_t valid_days) {
    const KeyAndCertificate issuer = MORTAR_TRY(parse_authority(authority));
    const KeyAndCertificate node = MORTAR_TRY(unsigned_certificate(common_name));
    X509* const own = node.certificate.get();
    X509* const ca = issuer.certificate.get();
    MORTAR_TRY(add_extension(own, ca, NID_basic_constraints, "critical,CA:FALSE"));
    MORTAR_TRY(add_extension(own, ca, NID_key_usage, "critical,digitalSignature"));
    MORTAR_TRY(add_extension(own, ca, NID_ext_key_usage, "serverAuth,clientAuth"));
    MORTAR_TRY(add_extension(own, ca, NID_subject_key_identifier, "hash"));
    MORTAR_TRY(add_extension(own, ca, NID_authority_key_identifier, "keyid:always"));
    MORTAR_TRY(add_hosts(own, hosts));
    MORTAR_TRY(sign_certificate(own, issuer, valid_days));
    return encode_credentials(node);
}

Result<Certificate> renew_certificate(const Credentials& authority, const std::string& old_pem,
                                      std::uint32_t valid_days) {
    const KeyAndCertificate issuer = MORTAR_TRY(parse_authority(authority));
    const OwnedX509 certificate = parse_certificate(old_pem);
    if (!certificate) return certificate_error("it is not a certificate in PEM format");
    if (X509_verify(certificate.get(), issuer.key.get()) != 1)
        return certificate_error("it was issued by another CA");
    MORTAR_TRY(sign_certificate(certificate.get(), issuer, valid_days));
    return encode_certificate(certificate.get());
}

}  // namespace mortar::tls
