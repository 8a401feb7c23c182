// raw_connection: a client connection that sends and receives frames, and knows no rule of the protocol beyond that.
// Errors: those of Conn, and CONNECTION_CLOSED when the broker has closed. After any but TIMED_OUT of receive it is unusable.
#pragma once

#include <memory>

#include "core/env/env.h"
#include "core/wire/codec.h"

namespace mortar::sim {

class RawConnection {
  public:
    RawConnection(const Clock& clock, std::unique_ptr<Conn> conn)
        : clock_(clock), conn_(std::move(conn)) {}

    // It leaves with the next flush.
    template <class Request>
    void queue(const Request& request) {
        wire::encode(unsent_, request);
    }
    Result<void> flush(Fiber& fiber);
    void shutdown_write() { conn_->shutdown_write(); }

    struct Frame {
        wire::Op op;
        ByteSpan payload;  // until the next call
    };
    Result<Frame> receive(Fiber& fiber, MonoTime deadline);

  private:
    const Clock& clock_;
    std::unique_ptr<Conn> conn_;
    ByteVector unsent_;
    ByteVector received_;
    std::size_t begin_ = 0;  // of what is received and not handed out
    std::size_t end_ = 0;
};

// Wire version 1, unless the topic has a long id.
wire::Connect oldest_connect_for(TopicId topic_id);

}  // namespace mortar::sim
