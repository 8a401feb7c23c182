#include "core/web/websocket.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/fiber/event.h"
#include "core/fiber/mutex.h"
#include "core/frontend/linger.h"
#include "core/session/connection.h"
#include "core/session/limits.h"
#include "core/web/message_stream.h"
#include "core/web/web_answer.h"
#include "core/wire/frame.h"

namespace mortar::web {
namespace {

constexpr std::size_t HEAD_READ_BYTES = 4096;
constexpr Duration ANSWER_MAX = seconds(10);

class WebSocketConn final : public Conn {
  public:
    WebSocketConn(const WebSocketContext& context, std::unique_ptr<Conn> conn,
                  std::optional<WebAnswer> handshake = {})
        : context_(context), conn_(std::move(conn)), handshake_(std::move(handshake)) {}

    Result<std::size_t> read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) override;
    Result<std::size_t> write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                   MonoTime deadline) override;
    Result<void> write(Fiber& fiber, std::span<const ByteSpan> parts, MonoTime deadline) override;
    void shutdown_write() override;
    void close() override { conn_->close(); }
    std::string peer_address() const override { return conn_->peer_address(); }

  private:
    enum class Stage : std::uint8_t {
        GREETING,
        OPEN,
        LEAVING,  // our side has ended; the peer does not know yet
        OVER,     // nothing is given to the reader, what is written goes nowhere
    };

    Result<void> greet(Fiber& fiber, MonoTime deadline);
    Result<WebAnswer> read_request(Fiber& fiber, MonoTime deadline);
    Result<std::size_t> read_messages(Fiber& fiber, MutableByteSpan into, MonoTime deadline);
    void leave(Fiber& fiber, const Ending& ending);
    Result<void> send_control(Fiber& fiber, const ByteVector& frame, MonoTime deadline);
    Result<void> finish_control(Fiber& fiber, MonoTime deadline);

    WebSocketContext context_;
    std::unique_ptr<Conn> conn_;
    std::optional<WebAnswer> handshake_;  // if another server has read the request
    Stage stage_ = Stage::GREETING;
    MessageReader reader_;
    MonoTime half_message_deadline_ = NEVER;
    MessageWriter writer_;
    Mutex writing_;
    Event message_ended_;
    ByteVector control_;  // of control frames, not sent yet; goes before the next message
};

Result<std::size_t> WebSocketConn::read(Fiber& fiber, MutableByteSpan into, MonoTime deadline) {
    if (stage_ == Stage::GREETING) MORTAR_TRY(greet(fiber, deadline));
    if (stage_ == Stage::OPEN) {
        const std::size_t count = MORTAR_TRY(read_messages(fiber, into, deadline));
        if (stage_ == Stage::OPEN) return count;
    }
    if (stage_ == Stage::LEAVING)
        leave(fiber, {writer_.has_refused() ? CloseCode::REFUSED : CloseCode::GOING_AWAY, {}});
    linger(fiber, *conn_, context_.clock);
    return std::size_t{0};
}

// Afterwards the stage is OPEN or OVER.
Result<void> WebSocketConn::greet(Fiber& fiber, MonoTime deadline) {
    const WebAnswer answer = MORTAR_TRY(read_request(fiber, deadline));
    const ByteSpan parts[] = {as_byte_span(answer.head), as_byte_span(answer.body)};
    const std::size_t part_count = answer.body.empty() ? 1 : 2;
    // Before the answer leaves: it may be cut short, and nothing may be mistaken for a new request then.
    stage_ = Stage::OVER;
    MORTAR_TRY(conn_->write(fiber, std::span(parts).first(part_count),
                            deadline_after(context_.clock, ANSWER_MAX)));
    if (answer.opens_websocket()) stage_ = Stage::OPEN;
    return {};
}

Result<WebAnswer> WebSocketConn::read_request(Fiber& fiber, MonoTime deadline) {
    if (handshake_) return *handshake_;
    ByteVector received;
    HttpRequest request;
    std::size_t head_bytes = 0;
    HttpHead head = HttpHead::INCOMPLETE;
    while (head == HttpHead::INCOMPLETE) {
        const std::size_t before = received.size();
        received.resize(before + HEAD_READ_BYTES);
        const Result<std::size_t> count =
            conn_->read(fiber, MutableByteSpan(received).subspan(before), deadline);
        if (count.is(ErrorCode::TIMED_OUT)) return refuse_web(REQUEST_TIMEOUT);
        if (!count.ok()) return count.error();
        if (*count == 0) return make_error(ErrorCode::CONNECTION_CLOSED, "closed by the peer");
        received.resize(before + *count);
        head = parse_http_head(received, request, head_bytes);
    }
    if (head == HttpHead::TOO_LARGE) return refuse_web(HEAD_TOO_LARGE);
    if (head == HttpHead::MALFORMED) return refuse_web(BAD_REQUEST);
    WebAnswer answer = answer_web(request, context_.origins, context_.client_script);
    if (answer.status == BAD_ORIGIN) {
        context_.log.warn("websocket_origin_refused",
                          {{"peer", conn_->peer_address()}, {"origin", request.fields["origin"]}});
    }
    // Clients wait for the answer before they say more (RFC 6455 4.1).
    if (answer.opens_websocket() && received.size() > head_bytes) return refuse_web(BAD_REQUEST);
    return answer;
}

Result<std::size_t> WebSocketConn::read_messages(Fiber& fiber, MutableByteSpan into,
                                                 MonoTime deadline) {
    int late_reads = 0;
    while (true) {
        if (reader_.has_broken_frame())
            return make_error(ErrorCode::BAD_LENGTH, "send one whole frame in each binary message");
        if (reader_.ending()) {
            leave(fiber, *reader_.ending());
            return std::size_t{0};
        }
        if (const std::optional<ByteVector> ping = reader_.take_ping())
            MORTAR_TRY(send_control(fiber, pong_frame(*ping), deadline));
        // A read that finds something never times out: control frames without end would buy time without end.
        if (late_reads > wire::FrameReader::LATE_READS_MAX)
            return make_error(ErrorCode::TIMED_OUT, "no message in time");
        const MonoTime until = std::min(deadline, half_message_deadline_);
        const std::size_t received = MORTAR_TRY(conn_->read(fiber, into, until));
        if (received == 0) return received;
        if (context_.clock.now() >= until) ++late_reads;
        const std::size_t count = reader_.take(into.first(received));
        // Bytes that the caller has seen have his own deadlines.
        if (count > 0 || !reader_.is_in_message()) {
            half_message_deadline_ = NEVER;
        } else if (half_message_deadline_ == NEVER) {
            half_message_deadline_ = deadline_after(context_.clock, wire::HALF_FRAME_TIMEOUT);
        }
        if (count > 0) return count;
    }
}

void WebSocketConn::leave(Fiber& fiber, const Ending& ending) {
    // Who takes nothing misses why.
    (void)send_control(fiber, close_frame(ending), deadline_after(context_.clock, LINGER_TIMEOUT));
    stage_ = Stage::OVER;
}

// Between two messages. A fiber that is cancelled in the middle leaves the rest to whoever writes next.
Result<void> WebSocketConn::send_control(Fiber& fiber, const ByteVector& frame, MonoTime deadline) {
    while (true) {
        if (writer_.is_between_messages()) {
            const Mutex::Guard turn = MORTAR_TRY(writing_.lock(fiber, deadline));
            if (writer_.is_between_messages()) {
                control_.insert(control_.end(), frame.begin(), frame.end());
                return finish_control(fiber, deadline);
            }
        }
        MORTAR_TRY(message_ended_.wait(fiber, deadline));
    }
}

Result<void> WebSocketConn::finish_control(Fiber& fiber, MonoTime deadline) {
    while (!control_.empty()) {
        const ByteSpan parts[] = {control_};
        const std::size_t count = MORTAR_TRY(conn_->write_some(fiber, parts, deadline));
        control_.erase(control_.begin(), control_.begin() + static_cast<std::ptrdiff_t>(count));
    }
    return {};
}

Result<std::size_t> WebSocketConn::write_some(Fiber& fiber, std::span<const ByteSpan> parts,
                                              MonoTime deadline) {
    const Mutex::Guard turn = MORTAR_TRY(writing_.lock(fiber, deadline));
    if (stage_ == Stage::GREETING) {
        // Only a node that is full speaks before it has listened.
        stage_ = Stage::OVER;
        const WebAnswer answer = refuse_web(UNAVAILABLE);
        const ByteSpan texts[] = {as_byte_span(answer.head), as_byte_span(answer.body)};
        MORTAR_TRY(conn_->write(fiber, texts, deadline));
    }
    if (stage_ == Stage::OVER) {
        std::size_t bytes = 0;
        for (const ByteSpan part : parts)
            bytes += part.size();
        return bytes;
    }
    if (writer_.is_between_messages()) MORTAR_TRY(finish_control(fiber, deadline));
    std::size_t taken = 0;
    while (taken == 0) {  // a header alone may have gone out
        MessageWriter::Batch batch;
        writer_.gather(parts, batch);
        MORTAR_ASSERT(!batch.views().empty());
        taken = writer_.on_written(batch,
                                   MORTAR_TRY(conn_->write_some(fiber, batch.views(), deadline)));
    }
    if (writer_.is_between_messages()) message_ended_.notify_all();
    return taken;
}

Result<void> WebSocketConn::write(Fiber& fiber, std::span<const ByteSpan> parts,
                                  MonoTime deadline) {
    std::vector<ByteSpan> rest(parts.begin(), parts.end());
    while (!rest.empty()) {
        std::size_t count = MORTAR_TRY(write_some(fiber, rest, deadline));
        auto next = rest.begin();
        while (next != rest.end() && count >= next->size())
            count -= (next++)->size();
        if (next != rest.end()) *next = next->subspan(count);
        rest.erase(rest.begin(), next);
    }
    return {};
}

void WebSocketConn::shutdown_write() {
    if (stage_ == Stage::OPEN) {
        stage_ = Stage::LEAVING;
    } else if (stage_ != Stage::LEAVING) {
        stage_ = Stage::OVER;
        conn_->shutdown_write();
    }
}

}  // namespace

std::unique_ptr<Conn> adopt_websocket(const WebSocketContext& context, std::unique_ptr<Conn> conn,
                                      WebAnswer handshake) {
    return std::make_unique<WebSocketConn>(context, std::move(conn), std::move(handshake));
}

Result<std::unique_ptr<Conn>> WebSocketListener::accept(Fiber& fiber) {
    std::unique_ptr<Conn> conn = MORTAR_TRY(listener_->accept(fiber));
    return std::unique_ptr<Conn>(std::make_unique<WebSocketConn>(context_, std::move(conn)));
}

}  // namespace mortar::web
