#include "io-real/tls/dialer.h"

#include <utility>

#include "io-real/address.h"
#include "io-real/tls/stream.h"

namespace mortar::tls {

Result<std::unique_ptr<Dialer>> Dialer::create(Net& inner, const ContextOptions& options) {
    return std::make_unique<Dialer>(inner, MORTAR_TRY(Context::load(options)));
}

Result<std::unique_ptr<Listener>> Dialer::listen(const std::string& address) {
    return make_error(ErrorCode::ADDRESS_INVALID, "a TLS client cannot listen on " + address);
}

Result<std::unique_ptr<Conn>> Dialer::connect(Fiber& fiber, const std::string& address,
                                              MonoTime deadline) {
    std::string host = MORTAR_TRY(parse_host_port(address)).host;
    SslPointer ssl(SSL_new(context_->get()));
    if (ssl == nullptr) return make_error(ErrorCode::LIMIT_REACHED, "TLS: " + take_reason());
    SSL_set_connect_state(ssl.get());
    SSL_set_verify(ssl.get(), context_->verifies_servers() ? SSL_VERIFY_PEER : SSL_VERIFY_NONE,
                   nullptr);
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl.get()), host.c_str()) != 1) {
        // An empty name would turn the check off.
        if (host.empty() || SSL_set1_host(ssl.get(), host.c_str()) != 1)
            return make_error(ErrorCode::ADDRESS_INVALID, "TLS needs a host name: " + address);
        SSL_ctrl(ssl.get(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, host.data());
    }
    auto stream = std::make_unique<Stream>(MORTAR_TRY(inner_.connect(fiber, address, deadline)),
                                           std::move(ssl));
    const Result<void> done = stream->shake_hands(fiber, deadline);
    if (done.is(ErrorCode::TIMED_OUT))
        return make_error(ErrorCode::TIMED_OUT,
                          "TLS: no handshake in time; does the server use TLS on this port?");
    if (!done.ok() && context_->lacks_authorities() && context_->verifies_servers() &&
        SSL_get_verify_result(stream->ssl()) != X509_V_OK) {
        return make_error(done.error().code,
                          done.error().detail +
                              "; this system has no certificate authorities: install "
                              "ca-certificates, or give a CA file");
    }
    MORTAR_TRY(done);
    return std::unique_ptr<Conn>(std::move(stream));
}

}  // namespace mortar::tls
