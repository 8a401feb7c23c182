#include "core/http/http_server.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/base/json.h"
#include "core/fiber/deadline.h"
#include "core/fiber/group.h"

namespace mortar {
namespace {
constexpr Duration IDLE_MAX = seconds(30);
constexpr Duration HEAD_MAX = seconds(10);
constexpr Duration ANSWER_MAX = seconds(10);
constexpr Duration DRAIN_MAX = seconds(1);
constexpr std::size_t READ_BYTES = 4096;
// A large answer leaves in pieces: the kernel takes milliseconds for megabytes, and PUBs would wait.
constexpr std::size_t PIECE_BYTES = 128 * 1024;
constexpr Duration PIECE_PAUSE = microseconds(300);
constexpr std::size_t DRAIN_BYTES_MAX = 256 * 1024;

std::string_view reason_of(int status) {
    switch (status) {
        case HTTP_OK:
            return "OK";
        case HTTP_BAD_REQUEST:
            return "Bad Request";
        case HTTP_UNAUTHORIZED:
            return "Unauthorized";
        case HTTP_FORBIDDEN:
            return "Forbidden";
        case HTTP_NOT_FOUND:
            return "Not Found";
        case HTTP_METHOD_NOT_ALLOWED:
            return "Method Not Allowed";
        case HTTP_REQUEST_TIMEOUT:
            return "Request Timeout";
        case HTTP_HEAD_TOO_LARGE:
            return "Request Header Fields Too Large";
        case HTTP_UNAVAILABLE:
            return "Service Unavailable";
        default:
            MORTAR_UNREACHABLE();
    }
}

std::string head_of(const HttpAnswer& answer, bool keep_alive) {
    std::string head = "HTTP/1.1 " + std::to_string(answer.status) + " ";
    head.append(reason_of(answer.status));
    head.append("\r\nContent-Type: ").append(answer.content_type);
    head.append("\r\nCache-Control: no-store\r\nContent-Length: ");
    head.append(std::to_string(answer.body.size()));
    if (!answer.content_security_policy.empty()) {
        head.append("\r\nContent-Security-Policy: ").append(answer.content_security_policy);
        head.append("\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer");
    }
    if (!answer.allowed_origin.empty()) {
        head.append("\r\nAccess-Control-Allow-Origin: ").append(answer.allowed_origin);
        head.append(
            "\r\nAccess-Control-Allow-Headers: Authorization\r\nAccess-Control-Max-Age: 600");
    }
    if (answer.status == HTTP_UNAUTHORIZED) head.append("\r\nWWW-Authenticate: Bearer");
    if (answer.status == HTTP_METHOD_NOT_ALLOWED) head.append("\r\nAllow: GET, HEAD");
    head.append(keep_alive ? "\r\nConnection: keep-alive\r\n\r\n"
                           : "\r\nConnection: close\r\n\r\n");
    return head;
}

class ListeningServer : public HttpServer {
  public:
    ListeningServer(Clock& clock, Scheduler& scheduler, std::unique_ptr<Listener> listener,
                    HttpHandler handler)
        : clock_(clock),
          listener_(std::move(listener)),
          handler_(std::move(handler)),
          fibers_(scheduler) {
        fibers_.spawn("http.accept", [this](Fiber& fiber) { accept_all(fiber); });
    }
    std::uint16_t port() const override { return listener_->port(); }
    void stop(Fiber& fiber) override {
        listener_->close();
        fibers_.cancel_and_join(fiber);
    }

  private:
    struct Visitor {
        std::unique_ptr<Conn> conn;
        std::uint64_t active_at = 0;  // activity_ when it came, or completed a request
        bool is_in_handler = false;
    };

    void accept_all(Fiber& fiber);
    bool make_room();
    void serve(Fiber& fiber, Visitor& visitor, bool is_full);
    // False when the connection is over.
    bool serve_one(Fiber& fiber, Visitor& visitor, ByteVector& received);
    bool answer(Fiber& fiber, Conn& conn, const HttpAnswer& answer, bool keep_alive,
                bool with_body);
    void drain(Fiber& fiber, Conn& conn);

    Clock& clock_;
    std::unique_ptr<Listener> listener_;
    HttpHandler handler_;
    std::vector<std::shared_ptr<Visitor>> visitors_;
    std::uint64_t activity_ = 0;
    std::size_t refusing_count_ = 0;
    Group fibers_;
};

void ListeningServer::accept_all(Fiber& fiber) {
    while (true) {
        Result<std::unique_ptr<Conn>> accepted = listener_->accept(fiber);
        if (!accepted.ok()) return;
        const auto visitor =
            std::make_shared<Visitor>(Visitor{std::move(accepted).value(), ++activity_});
        const bool is_full = !make_room();
        // As many as are served are told at one time that they are not.
        if (is_full && refusing_count_ >= HTTP_CONNECTION_COUNT_MAX) continue;
        if (is_full) {
            ++refusing_count_;
        } else {
            visitors_.push_back(visitor);
        }
        fibers_.spawn("http.connection", [this, visitor, is_full](Fiber& own) {
            serve(own, *visitor, is_full);
            if (is_full) --refusing_count_;
            std::erase(visitors_, visitor);
        });
    }
}

// Idle connections must not lock out monitoring. False if the handler is at work for every one.
bool ListeningServer::make_room() {
    if (visitors_.size() < HTTP_CONNECTION_COUNT_MAX) return true;
    const auto quietest = std::ranges::min_element(visitors_, {}, [](const auto& visitor) {
        return std::pair{visitor->is_in_handler, visitor->active_at};
    });
    if ((*quietest)->is_in_handler) return false;
    (*quietest)->conn->close();
    visitors_.erase(quietest);
    return true;
}

void ListeningServer::serve(Fiber& fiber, Visitor& visitor, bool is_full) {
    if (is_full) {
        (void)answer(fiber, *visitor.conn, http_refusal(HTTP_UNAVAILABLE, "too many connections"),
                     false, true);
        return;
    }
    ByteVector received;
    // Pipelined requests are read without a wait.
    while (serve_one(fiber, visitor, received))
        fiber.scheduler().yield_if_due(fiber);
}

bool ListeningServer::serve_one(Fiber& fiber, Visitor& visitor, ByteVector& received) {
    Conn& conn = *visitor.conn;
    HttpRequest request;
    std::size_t head_bytes = 0;
    HttpHead head = parse_http_head(received, request, head_bytes);
    MonoTime deadline = deadline_after(clock_, received.empty() ? IDLE_MAX : HEAD_MAX);
    while (head == HttpHead::INCOMPLETE) {
        const std::size_t before = received.size();
        received.resize(before + READ_BYTES);
        const Result<std::size_t> count =
            conn.read(fiber, MutableByteSpan(received).subspan(before), deadline);
        if (count.is(ErrorCode::TIMED_OUT) && before > 0) {
            return answer(fiber, conn, http_refusal(HTTP_REQUEST_TIMEOUT, "the head took too long"),
                          false, true);
        }
        if (!count.ok() || *count == 0) return false;
        received.resize(before + *count);
        if (before == 0) deadline = deadline_after(clock_, HEAD_MAX);
        head = parse_http_head(received, request, head_bytes);
    }
    if (head == HttpHead::TOO_LARGE) {
        return answer(fiber, conn,
                      http_refusal(HTTP_HEAD_TOO_LARGE, "the head is larger than 16 KiB"), false,
                      true);
    }
    if (head == HttpHead::MALFORMED) {
        return answer(fiber, conn, http_refusal(HTTP_BAD_REQUEST, "not an HTTP request"), false,
                      true);
    }
    received.erase(received.begin(), received.begin() + static_cast<std::ptrdiff_t>(head_bytes));
    const bool keep_alive = request.keep_alive && !request.has_body;
    visitor.is_in_handler = true;
    const Result<HttpAnswer> made = handler_(fiber, request);
    visitor.is_in_handler = false;
    visitor.active_at = ++activity_;
    if (!made.ok()) return false;
    if (made->take_over) {
        // The caller removes the visitor before anything else runs.
        if (received.empty()) made->take_over(std::move(visitor.conn));
        return false;
    }
    return answer(fiber, conn, *made, keep_alive, request.method != "HEAD");
}

bool ListeningServer::answer(Fiber& fiber, Conn& conn, const HttpAnswer& answer, bool keep_alive,
                             bool with_body) {
    const std::string head = head_of(answer, keep_alive);
    const std::string_view body = with_body ? answer.body : std::string_view();
    const MonoTime deadline = deadline_after(clock_, ANSWER_MAX);
    const ByteSpan parts[] = {as_byte_span(head), as_byte_span(body.substr(0, PIECE_BYTES))};
    Result<void> written = conn.write(fiber, parts, deadline);
    for (std::size_t at = PIECE_BYTES; written.ok() && at < body.size(); at += PIECE_BYTES) {
        const ByteSpan piece = as_byte_span(body.substr(at, PIECE_BYTES));
        written = fiber.scheduler().sleep_until(fiber, deadline_after(clock_, PIECE_PAUSE));
        if (written.ok()) written = conn.write(fiber, {&piece, 1}, deadline);
    }
    if (written.ok() && !keep_alive) drain(fiber, conn);
    return written.ok() && keep_alive;
}

// To close with bytes unread resets the connection, and a reset may overtake the answer.
void ListeningServer::drain(Fiber& fiber, Conn& conn) {
    conn.shutdown_write();
    const MonoTime deadline = deadline_after(clock_, DRAIN_MAX);
    ByteVector rest(READ_BYTES);
    for (std::size_t drained = 0; drained < DRAIN_BYTES_MAX;) {
        const Result<std::size_t> count = conn.read(fiber, rest, deadline);
        if (!count.ok() || *count == 0) return;
        drained += *count;
    }
}
}  // namespace

HttpAnswer http_refusal(int status, const std::string& text) {
    HttpAnswer answer;
    answer.status = status;
    JsonWriter(answer.body).begin_object().key("error").string(text).end_object();
    return answer;
}

Result<std::unique_ptr<HttpServer>> HttpServer::start(Clock& clock, Scheduler& scheduler, Net& net,
                                                      const std::string& address,
                                                      HttpHandler handler) {
    std::unique_ptr<Listener> listener = MORTAR_TRY(net.listen(address));
    return std::unique_ptr<HttpServer>(std::make_unique<ListeningServer>(
        clock, scheduler, std::move(listener), std::move(handler)));
}

}  // namespace mortar
