#include "io-real/tls/context.h"

#include <algorithm>
#include <ctime>

#include "io-real/tls/openssl.h"

namespace mortar::tls {
namespace {

// AES-128 first: it is a third faster than OpenSSL's first choice.
constexpr const char* CIPHER_SUITES =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr const char* TLS_1_2_CIPHERS = "ECDHE+AESGCM:ECDHE+CHACHA20";

Error bad_file(const std::string& path, const std::string& why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, path + ": " + why);
}

std::uint64_t expiry_of(const X509* certificate) {
    std::tm time{};
    if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &time) != 1) return 0;
    return static_cast<std::uint64_t>(std::max<std::time_t>(::timegm(&time), 0));
}

// Otherwise OpenSSL would prompt on the terminal.
int refuse_passphrase(char* /*into*/, int /*size*/, int /*is_writing*/, void* was_asked) {
    if (was_asked != nullptr) *static_cast<bool*>(was_asked) = true;
    return -1;
}

}  // namespace

Result<std::shared_ptr<const Context>> Context::load(const ContextOptions& options) {
    // A client that is still connected when its process exits must not have the library torn down under its thread.
    OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, nullptr);
    ERR_clear_error();
    const auto context = std::make_shared<Context>();
    context->ssl_ = {SSL_CTX_new(TLS_method()), SSL_CTX_free};
    context->verifies_servers_ = options.verifies_servers;
    SSL_CTX* const ssl = context->get();
    if (ssl == nullptr) return bad_file("OpenSSL", take_reason());
    SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION);
    SSL_CTX_set_options(
        ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(ssl, 0);
    SSL_CTX_set_ciphersuites(ssl, CIPHER_SUITES);
    if (!options.cert_file.empty()) MORTAR_TRY(context->load_identity(options));
    const bool has_authorities = options.ca_file.empty()
                                     ? SSL_CTX_set_default_verify_paths(ssl) == 1
                                     : SSL_CTX_load_verify_file(ssl, options.ca_file.c_str()) == 1;
    if (!has_authorities)
        return bad_file("cannot read certificates (PEM) from " + options.ca_file, take_reason());
    return std::shared_ptr<const Context>(context);
}

Result<void> Context::load_identity(const ContextOptions& options) {
    SSL_CTX* const ssl = get();
    SSL_CTX_set_cipher_list(ssl, TLS_1_2_CIPHERS);
    if (SSL_CTX_use_certificate_chain_file(ssl, options.cert_file.c_str()) != 1)
        return bad_file(options.cert_file, "cannot read a certificate (PEM): " + take_reason());
    const X509* const certificate = SSL_CTX_get0_certificate(ssl);
    expires_unix_s_ = expiry_of(certificate);
    STACK_OF(X509)* chain = nullptr;
    SSL_CTX_get0_chain_certs(ssl, &chain);
    for (int i = 0; i < sk_X509_num(chain); ++i)
        expires_unix_s_ = std::min(expires_unix_s_, expiry_of(sk_X509_value(chain, i)));
    if (expires_unix_s_ <= static_cast<std::uint64_t>(std::time(nullptr)))
        return bad_file(options.cert_file, "the certificate has expired");

    bool is_encrypted = false;
    SSL_CTX_set_default_passwd_cb(ssl, refuse_passphrase);
    SSL_CTX_set_default_passwd_cb_userdata(ssl, &is_encrypted);
    const bool is_read =
        SSL_CTX_use_PrivateKey_file(ssl, options.key_file.c_str(), SSL_FILETYPE_PEM) == 1;
    SSL_CTX_set_default_passwd_cb_userdata(ssl, nullptr);
    if (is_read && SSL_CTX_check_private_key(ssl) == 1) return {};
    const bool is_foreign = is_read || ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_X509;
    const std::string reason = take_reason();
    if (is_encrypted)
        return bad_file(options.key_file, "the key is encrypted; store it without a passphrase");
    if (is_foreign)
        return bad_file(options.key_file, "the key does not belong to " + options.cert_file);
    return bad_file(options.key_file, "cannot read a private key (PEM): " + reason);
}

bool Context::names(const std::string& host) const {
    X509* const certificate = SSL_CTX_get0_certificate(get());
    return certificate != nullptr && is_valid_for(certificate, host);
}

}  // namespace mortar::tls
