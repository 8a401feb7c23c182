#include "tools/mqtt/tls_net.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "core/node/config.h"

namespace mortar {

namespace {

constexpr std::size_t RECORD_BYTES_MAX = 17 * 1024;  // TLS: 16 KiB and what is around them

struct SslDeleter {
    void operator()(SSL* ssl) const { SSL_free(ssl); }
};
using SslPointer = std::unique_ptr<SSL, SslDeleter>;

// The oldest error is the cause. The queue is empty afterwards.
std::string take_reason() {
    const unsigned long code = ERR_get_error();
    ERR_clear_error();
    // OpenSSL has no text for these.
    if (ERR_SYSTEM_ERROR(code)) return std::strerror(ERR_GET_REASON(code));
    const char* reason = code == 0 ? nullptr : ERR_reason_error_string(code);
    return reason == nullptr ? "the connection ended" : reason;
}

// OpenSSL works on memory; the bytes go through the inner connection. The reading side never writes: what OpenSSL wants to say
// meanwhile leaves with the next write, so that one fiber reads and one writes, as everywhere.
class TlsConn final : public Conn {
  public:
    TlsConn(std::unique_ptr<Conn> inner, SslPointer ssl)
        : inner_(std::move(inner)), ssl_(std::move(ssl)) {
        received_ = BIO_new(BIO_s_mem());
        unsent_ = BIO_new(BIO_s_mem());
        SSL_set_bio(ssl_.get(), received_, unsent_);  // and owns them
    }

    Result<void> shake_hands(Fiber& fiber, MonoTime deadline) {
        while (true) {
            ERR_clear_error();
            const int result = SSL_connect(ssl_.get());
            const int error = SSL_get_error(ssl_.get(), result);
            MORTAR_TRY(send(fiber, deadline));  // also why we refuse
            if (result == 1) return {};
            if (error != SSL_ERROR_WANT_READ) return refused();
            const std::size_t count = MORTAR_TRY(receive(fiber, deadline));
            if (count == 0) return refused();
        }
    }

    Result<std::size_t> read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) override {
        while (true) {
            ERR_clear_error();
            std::size_t count = 0;
            const int result = SSL_read_ex(ssl_.get(), into.data(), into.size(), &count);
            if (result == 1) return count;
            const int error = SSL_get_error(ssl_.get(), result);
            if (error == SSL_ERROR_ZERO_RETURN) return 0;
            if (error != SSL_ERROR_WANT_READ)
                return make_error(ErrorCode::CONNECTION_CLOSED, "TLS: " + take_reason());
            // An end without goodbye is one all the same: MQTT knows by itself where its packets end.
            if (MORTAR_TRY(receive(fiber, deadline)) == 0) return 0;
        }
    }

    Result<std::size_t> write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                   MonoTime deadline) override {
        MORTAR_TRY(write(fiber, parts, deadline));
        std::size_t count = 0;
        for (const ByteSpan part : parts)
            count += part.size();
        return count;
    }

    Result<void> write(Fiber& fiber, std::span<const ByteSpan> parts, MonoTime deadline) override {
        for (const ByteSpan part : parts) {
            std::size_t count = 0;
            ERR_clear_error();
            // Memory takes everything at once.
            if (!part.empty() && SSL_write_ex(ssl_.get(), part.data(), part.size(), &count) != 1)
                return make_error(ErrorCode::CONNECTION_CLOSED, "TLS: " + take_reason());
        }
        return send(fiber, deadline);
    }

    void shutdown_write() override { inner_->shutdown_write(); }
    void close() override { inner_->close(); }
    std::string peer_address() const override { return inner_->peer_address(); }

  private:
    Result<std::size_t> receive(Fiber& fiber, MonoTime deadline) {
        ByteVector chunk(RECORD_BYTES_MAX);
        const std::size_t count = MORTAR_TRY(inner_->read(fiber, chunk, deadline));
        if (count > 0) BIO_write(received_, chunk.data(), static_cast<int>(count));
        return count;
    }

    Result<void> send(Fiber& fiber, MonoTime deadline) {
        ByteVector bytes(BIO_ctrl_pending(unsent_));
        if (bytes.empty()) return {};
        BIO_read(unsent_, bytes.data(), static_cast<int>(bytes.size()));
        const ByteSpan part = bytes;
        return inner_->write(fiber, {&part, 1}, deadline);
    }

    Error refused() {
        const long verdict = SSL_get_verify_result(ssl_.get());
        std::string reason = take_reason();
        if (verdict != X509_V_OK && SSL_get_verify_mode(ssl_.get()) != SSL_VERIFY_NONE)
            reason = std::string("the certificate of the broker is refused: ") +
                     X509_verify_cert_error_string(verdict);
        return make_error(ErrorCode::CONNECTION_REFUSED, "TLS: " + reason);
    }

    std::unique_ptr<Conn> inner_;
    SslPointer ssl_;
    BIO* received_;
    BIO* unsent_;
};

}  // namespace

struct TlsNet::Context {
    SSL_CTX* ssl = SSL_CTX_new(TLS_client_method());
    Context() = default;
    Context(const Context&) = delete;
    Context& operator=(const Context&) = delete;
    ~Context() { SSL_CTX_free(ssl); }
};

TlsNet::TlsNet(Net& inner, std::unique_ptr<Context> context)
    : inner_(inner), context_(std::move(context)) {}
TlsNet::~TlsNet() = default;

Result<std::unique_ptr<TlsNet>> TlsNet::create(Net& inner, const TlsOptions& options) {
    auto context = std::make_unique<Context>();
    SSL_CTX* const ssl = context->ssl;
    SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION);
    SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_verify(ssl, options.checks_certificate ? SSL_VERIFY_PEER : SSL_VERIFY_NONE,
                       nullptr);
    const bool is_loaded = options.ca_file.empty()
                               ? SSL_CTX_set_default_verify_paths(ssl) == 1
                               : SSL_CTX_load_verify_file(ssl, options.ca_file.c_str()) == 1;
    if (!is_loaded) {
        return make_error(ErrorCode::INVALID_ARGUMENT, "cannot read certificates (PEM) from " +
                                                           options.ca_file + ": " + take_reason());
    }
    return std::unique_ptr<TlsNet>(new TlsNet(inner, std::move(context)));
}

Result<std::unique_ptr<Listener>> TlsNet::listen(const std::string&) {
    return make_error(ErrorCode::ADDRESS_INVALID, "TLS only connects");
}

Result<std::unique_ptr<Conn>> TlsNet::connect(Fiber& fiber, const std::string& address,
                                              MonoTime deadline) {
    const ListenAddress where = MORTAR_TRY(parse_address(address));
    SslPointer ssl(SSL_new(context_->ssl));
    // An address is looked for among the addresses of the certificate, a name among its names.
    X509_VERIFY_PARAM* const wanted = SSL_get0_param(ssl.get());
    if (X509_VERIFY_PARAM_set1_ip_asc(wanted, where.host.c_str()) != 1) {
        ERR_clear_error();
        SSL_set1_host(ssl.get(), where.host.c_str());
        std::string name = where.host;
        SSL_ctrl(ssl.get(), SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data());
    }
    auto conn = std::make_unique<TlsConn>(MORTAR_TRY(inner_.connect(fiber, address, deadline)),
                                          std::move(ssl));
    MORTAR_TRY(conn->shake_hands(fiber, deadline));
    return std::unique_ptr<Conn>(std::move(conn));
}

}  // namespace mortar
