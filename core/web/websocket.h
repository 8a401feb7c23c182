// websocket: browsers as connections like any other: whoever reads and writes them knows nothing of WebSocket.
// Shape:    a Listener around another; the connections that it gives do their handshake in the first read. A read gives the
//           bytes of our frames, a write takes them. What is no WebSocket gets its HTTP answer, and the end of the stream.
// Owns:     the listener and the connections inside. Clock, log and origins outlive it.
// Errors:   of a read also BAD_LENGTH: a message was not one whole frame. Whoever ends for a reason that he told by an ERR
//           ends with 1008.
// Suspends: as Conn says.
// Use:      parts of a write go on where the write before ended. There is no half-close: after shutdown_write the next read
//           says goodbye, and gives nothing more.
// Invariant: nothing of a request that was not upgraded is ever given to the reader: a page anywhere could send it.
// Source:   contract 4 (last paragraph).
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/env/clock.h"
#include "core/env/log.h"
#include "core/env/net.h"
#include "core/web/web_answer.h"

namespace mortar::web {

struct WebSocketContext {
    const Clock& clock;
    Log& log;
    const std::vector<std::string>& origins;
    std::string_view client_script = {};
};

// For a connection whose request another server has read. The handshake's response is yet to be written.
std::unique_ptr<Conn> adopt_websocket(const WebSocketContext& context, std::unique_ptr<Conn> conn,
                                      WebAnswer handshake);

class WebSocketListener final : public Listener {
  public:
    WebSocketListener(const WebSocketContext& context, std::unique_ptr<Listener> listener)
        : context_(context), listener_(std::move(listener)) {}

    Result<std::unique_ptr<Conn>> accept(Fiber& fiber) override;
    std::uint16_t port() const override { return listener_->port(); }
    void close() override { listener_->close(); }

  private:
    WebSocketContext context_;
    std::unique_ptr<Listener> listener_;
};

}  // namespace mortar::web
