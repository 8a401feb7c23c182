#include "core/web/console_listener.h"

#include <utility>

namespace mortar::web {

HttpAnswer ConsoleListener::upgrade(const HttpRequest& request) {
    WebAnswer handshake = answer_handshake(request, true);
    if (!handshake.opens_websocket())
        return http_refusal(HTTP_BAD_REQUEST, "this is not a handshake of WebSocket version 13");
    if (state_ != State::ACCEPTING || waiting_.size() >= HTTP_CONNECTION_COUNT_MAX)
        return http_refusal(HTTP_UNAVAILABLE, "this node accepts no clients at the moment");
    HttpAnswer answer;
    answer.take_over = [this, handshake = std::move(handshake)](std::unique_ptr<Conn> conn) {
        MORTAR_ASSERT(state_ == State::ACCEPTING);
        waiting_.push_back(adopt_websocket(context_, std::move(conn), handshake));
        changed_.notify_all();
    };
    return answer;
}

Result<std::unique_ptr<Conn>> ConsoleListener::accept(Fiber& fiber) {
    if (state_ == State::STARTING) state_ = State::ACCEPTING;
    while (state_ == State::ACCEPTING && waiting_.empty())
        MORTAR_TRY(changed_.wait(fiber));
    if (state_ == State::CLOSED) return make_error(ErrorCode::CONNECTION_CLOSED);
    std::unique_ptr<Conn> conn = std::move(waiting_.front());
    waiting_.pop_front();
    return conn;
}

void ConsoleListener::close() {
    state_ = State::CLOSED;
    waiting_.clear();
    changed_.notify_all();
}

}  // namespace mortar::web
