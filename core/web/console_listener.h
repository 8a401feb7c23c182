// ConsoleListener passes the console's WebSockets from the admin server to the session server, where they are clients like any
// other: with their token, its permissions, the audit log and the limit on connections.
// Errors:   accept fails only when it is closed or cancelled.
// Suspends: accept.
#pragma once

#include <deque>

#include "core/fiber/event.h"
#include "core/http/http_server.h"
#include "core/web/websocket.h"

namespace mortar::web {

class ConsoleListener final : public Listener {
  public:
    explicit ConsoleListener(const WebSocketContext& context) : context_(context) {}

    // The caller has checked the request's host and origin. Refused until accept is first called.
    HttpAnswer upgrade(const HttpRequest& request);

    Result<std::unique_ptr<Conn>> accept(Fiber& fiber) override;
    std::uint16_t port() const override { return 0; }
    void close() override;

  private:
    enum class State : std::uint8_t { STARTING, ACCEPTING, CLOSED };

    WebSocketContext context_;
    State state_ = State::STARTING;
    std::deque<std::unique_ptr<Conn>> waiting_;  // at most HTTP_CONNECTION_COUNT_MAX
    Event changed_;
};

}  // namespace mortar::web
