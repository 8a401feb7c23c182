// Stream is a connection with TLS around it. OpenSSL works on memory, and the bytes go through the inner connection.
// After the handshake the reading fiber does not write: what OpenSSL has to say meanwhile leaves with the next write.
// Errors:   those of Conn; CONNECTION_CLOSED or, from a handshake, CONNECTION_REFUSED, with "TLS: " and the cause.
//           A failed write closes the connection, because part of a record may have left.
#pragma once

#include <functional>
#include <optional>

#include "core/env/net.h"
#include "io-real/tls/openssl.h"

namespace mortar::tls {

class Stream final : public Conn {
  public:
    // ssl is set to connect or to accept. received: what was already read from inner, which outlives the stream.
    Stream(std::shared_ptr<Conn> inner, SslPointer ssl, ByteSpan received = {});

    // run_step calls its argument, which does the expensive part.
    using RunStep = std::function<Result<void>(Fiber&, const std::function<void()>&)>;
    Result<void> shake_hands(Fiber& fiber, MonoTime deadline, const RunStep& run_step = nullptr);
    SSL* ssl() const { return ssl_.get(); }

    Result<std::size_t> read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) override;
    Result<std::size_t> write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                   MonoTime deadline) override;
    Result<void> write(Fiber& fiber, std::span<const ByteSpan> parts, MonoTime deadline) override;
    // Unless a fiber is reading or writing, it takes effect with the next read, which can send TLS's own goodbye first.
    void shutdown_write() override;
    void close() override;
    std::string peer_address() const override { return inner_->peer_address(); }

  private:
    static const BIO_METHOD* bio_method();
    static int on_bio_read(BIO* bio, char* into, std::size_t size, std::size_t* count);
    static int on_bio_write(BIO* bio, const char* bytes, std::size_t size, std::size_t* count);

    // False at the end of the inner connection.
    Result<bool> receive(Fiber& fiber, MonoTime deadline);
    Result<void> send(Fiber& fiber, MonoTime deadline);
    // Returns one of OpenSSL's SSL_ERROR values.
    int decrypt(MutableByteSpan into, std::size_t& count);
    Result<void> encrypt(ByteSpan bytes);
    Result<std::size_t> write_from(Fiber& fiber, std::span<const ByteSpan> parts,
                                   std::size_t skipped, MonoTime deadline);
    std::string handshake_failure();

    std::shared_ptr<Conn> inner_;
    SslPointer ssl_;
    ByteVector incoming_;
    ByteSpan unread_;  // of incoming_
    bool wants_more_room_ = false;
    ByteVector gathered_;  // small parts that become one record
    ByteVector outgoing_;
    ByteVector sending_;
    std::optional<Error> read_failure_;
    int suspended_count_ = 0;
    bool owes_goodbye_ = false;
    bool is_closed_ = false;
};

}  // namespace mortar::tls
