#include "io-real/tls/stream.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace mortar::tls {
namespace {

constexpr std::size_t RECORD_BYTES = 16u << 10;
// The receive buffer doubles while reads fill it, so that idle connections stay small.
constexpr std::size_t RECEIVE_BYTES_MIN = 4u << 10;
constexpr std::size_t RECEIVE_BYTES_MAX = 128u << 10;
// Callers see the progress of a slow link in steps of this size.
constexpr std::size_t SEND_BYTES_MAX = 64u << 10;

Error broken(const std::string& reason) {
    return make_error(ErrorCode::CONNECTION_CLOSED, "TLS: " + reason);
}

// ERR_clear_error visits every slot of the queue, even if it is empty.
void clear_errors() {
    if (ERR_peek_error() != 0) ERR_clear_error();
}

}  // namespace

const BIO_METHOD* Stream::bio_method() {
    static const BIO_METHOD* const METHOD = [] {
        BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "mortarmq");
        MORTAR_ASSERT(method != nullptr);
        BIO_meth_set_read_ex(method, on_bio_read);
        BIO_meth_set_write_ex(method, on_bio_write);
        BIO_meth_set_ctrl(method, [](BIO*, int command, long, void*) -> long {
            return command == BIO_CTRL_FLUSH ? 1 : 0;
        });
        return method;
    }();
    return METHOD;
}

int Stream::on_bio_read(BIO* bio, char* into, std::size_t size, std::size_t* count) {
    ByteSpan& unread = static_cast<Stream*>(BIO_get_data(bio))->unread_;
    BIO_clear_retry_flags(bio);
    *count = std::min(size, unread.size());
    if (*count == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    std::memcpy(into, unread.data(), *count);
    unread = unread.subspan(*count);
    return 1;
}

int Stream::on_bio_write(BIO* bio, const char* bytes, std::size_t size, std::size_t* count) {
    ByteVector& outgoing = static_cast<Stream*>(BIO_get_data(bio))->outgoing_;
    // A peer that keeps asking for new keys and never reads must not fill our memory.
    if (outgoing.size() > 4 * SEND_BYTES_MAX) return 0;
    const ByteSpan added = as_byte_span(std::string_view(bytes, size));
    outgoing.insert(outgoing.end(), added.begin(), added.end());
    *count = size;
    return 1;
}

Stream::Stream(std::shared_ptr<Conn> inner, SslPointer ssl, ByteSpan received)
    : inner_(std::move(inner)),
      ssl_(std::move(ssl)),
      incoming_(std::max(received.size(), RECEIVE_BYTES_MIN)) {
    std::ranges::copy(received, incoming_.begin());
    unread_ = ByteSpan(incoming_).first(received.size());
    BIO* const bio = BIO_new(bio_method());
    MORTAR_ASSERT(ssl_ != nullptr && bio != nullptr);
    BIO_set_data(bio, this);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl_.get(), bio, bio);
}

Result<void> Stream::shake_hands(Fiber& fiber, MonoTime deadline, const RunStep& run_step) {
    int error = SSL_ERROR_NONE;
    std::string failure;
    // The error queue belongs to the thread, so it is read before any other fiber runs.
    const auto step = [&] {
        ERR_clear_error();
        error = SSL_get_error(ssl_.get(), SSL_do_handshake(ssl_.get()));
        if (error != SSL_ERROR_NONE && error != SSL_ERROR_WANT_READ) failure = handshake_failure();
    };
    while (true) {
        if (run_step) {
            MORTAR_TRY(run_step(fiber, step));
        } else {
            step();
        }
        Result<void> sent = send(fiber, deadline);  // also the alert of a failure
        if (!failure.empty()) return make_error(ErrorCode::CONNECTION_REFUSED, "TLS: " + failure);
        if (!sent.ok() || error == SSL_ERROR_NONE) return sent;
        if (!MORTAR_TRY(receive(fiber, deadline)))
            return make_error(
                ErrorCode::CONNECTION_REFUSED,
                "TLS: the connection ended during the handshake; does the other side use TLS?");
    }
}

std::string Stream::handshake_failure() {
    const bool is_server = SSL_is_server(ssl_.get()) == 1;
    const bool is_plain =
        !is_server && ERR_GET_REASON(ERR_peek_error()) == SSL_R_WRONG_VERSION_NUMBER;
    std::string reason = take_reason();
    if (is_plain) return "the server does not use TLS on this port";
    const long verdict = SSL_get_verify_result(ssl_.get());
    if (verdict == X509_V_OK || SSL_get_verify_mode(ssl_.get()) == SSL_VERIFY_NONE) return reason;
    return std::string("the certificate of the ") + (is_server ? "peer" : "broker") +
           " is refused: " + X509_verify_cert_error_string(verdict);
}

Result<bool> Stream::receive(Fiber& fiber, MonoTime deadline) {
    MORTAR_ASSERT(unread_.empty());
    if (std::exchange(wants_more_room_, false))
        incoming_.resize(std::min(incoming_.size() * 2, RECEIVE_BYTES_MAX));
    ++suspended_count_;
    const Result<std::size_t> count = inner_->read(fiber, incoming_, deadline);
    --suspended_count_;
    if (!count.ok()) return count.error();
    unread_ = ByteSpan(incoming_).first(*count);
    wants_more_room_ = *count == incoming_.size();
    return *count > 0;
}

Result<void> Stream::send(Fiber& fiber, MonoTime deadline) {
    if (outgoing_.empty()) return {};
    sending_.clear();
    sending_.swap(outgoing_);
    const ByteSpan part = sending_;
    ++suspended_count_;
    Result<void> sent = inner_->write(fiber, {&part, 1}, deadline);
    --suspended_count_;
    // After a reset the reader may still find the reason in what has arrived.
    if (!sent.ok() && !sent.is(ErrorCode::CONNECTION_CLOSED)) close();
    return sent;
}

int Stream::decrypt(MutableByteSpan into, std::size_t& count) {
    // OpenSSL would allocate a record buffer only to find that there is no input.
    if (unread_.empty() && SSL_has_pending(ssl_.get()) == 0 && SSL_get_shutdown(ssl_.get()) == 0)
        return SSL_ERROR_WANT_READ;
    clear_errors();
    if (SSL_read_ex(ssl_.get(), into.data(), into.size(), &count) == 1) return SSL_ERROR_NONE;
    return SSL_get_error(ssl_.get(), 0);
}

Result<std::size_t> Stream::read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) {
    if (std::exchange(owes_goodbye_, false)) {
        SSL_shutdown(ssl_.get());
        MORTAR_TRY(send(fiber, deadline));
        inner_->shutdown_write();
    }
    std::size_t total = 0;
    while (total < into.size() && !read_failure_) {
        if (is_closed_) return make_error(ErrorCode::CONNECTION_CLOSED, "closed");
        std::size_t count = 0;
        const int error = decrypt(into.subspan(total), count);
        total += count;
        if (error == SSL_ERROR_NONE) continue;
        if (error == SSL_ERROR_ZERO_RETURN) break;
        if (error != SSL_ERROR_WANT_READ) {
            read_failure_ = broken(take_reason());
        } else if (total > 0 || !MORTAR_TRY(receive(fiber, deadline))) {
            // An end without TLS's goodbye is accepted: every protocol here knows where its own messages end.
            break;
        }
    }
    if (total == 0 && read_failure_) return *read_failure_;
    return total;
}

Result<void> Stream::encrypt(ByteSpan bytes) {
    std::size_t count = 0;
    clear_errors();
    if (bytes.empty() || SSL_write_ex(ssl_.get(), bytes.data(), bytes.size(), &count) == 1)
        return {};
    return read_failure_.value_or(broken(take_reason()));
}

Result<std::size_t> Stream::write_from(Fiber& fiber, std::span<const ByteSpan> parts,
                                       std::size_t skipped, MonoTime deadline) {
    std::size_t total = 0;
    gathered_.clear();
    for (ByteSpan part : parts) {
        part = part.subspan(std::exchange(skipped, 0));
        while (!part.empty() && total < SEND_BYTES_MAX) {
            const ByteSpan piece =
                part.first(std::min(part.size(), RECORD_BYTES - gathered_.size()));
            part = part.subspan(piece.size());
            total += piece.size();
            if (piece.size() == RECORD_BYTES) {
                MORTAR_TRY(encrypt(piece));
                continue;
            }
            gathered_.insert(gathered_.end(), piece.begin(), piece.end());
            if (gathered_.size() < RECORD_BYTES) continue;
            MORTAR_TRY(encrypt(gathered_));
            gathered_.clear();
        }
        if (total >= SEND_BYTES_MAX) break;
    }
    MORTAR_TRY(encrypt(gathered_));
    MORTAR_TRY(send(fiber, deadline));
    return total;
}

Result<std::size_t> Stream::write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                       MonoTime deadline) {
    return write_from(fiber, parts, 0, deadline);
}

Result<void> Stream::write(Fiber& fiber, std::span<const ByteSpan> parts, MonoTime deadline) {
    std::size_t done = 0;  // of the first part
    while (true) {
        for (; !parts.empty() && done >= parts.front().size(); parts = parts.subspan(1))
            done -= parts.front().size();
        if (parts.empty()) return {};
        done += MORTAR_TRY(write_from(fiber, parts, done, deadline));
    }
}

void Stream::shutdown_write() {
    owes_goodbye_ = suspended_count_ == 0 && !read_failure_;
    if (!owes_goodbye_) inner_->shutdown_write();
}

void Stream::close() {
    is_closed_ = true;
    inner_->close();
}

}  // namespace mortar::tls
