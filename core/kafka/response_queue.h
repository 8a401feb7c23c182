// ResponseQueue moves a connection's responses to its outbox in the order of their requests.
// Owns:     a Response is shared with the commits that it waits for, and they may outlast the connection.
// Suspends: nothing.
#pragma once

#include <deque>
#include <memory>

#include "core/kafka/codec.h"
#include "core/wire/outbox.h"

namespace mortar::kafka {

class ResponseQueue;

class Response {
  public:
    // Where its next bytes are written.
    ByteVector& tail() { return tail_; }
    // Adds bytes without copying them, and leaves tail() empty.
    void attach(ByteVector bytes);
    // Its size without what was attached.
    std::size_t written_bytes() const { return earlier_tail_bytes_ + tail_.size(); }
    // It is sent once every hold is released. It starts with one.
    void hold() { ++hold_count_; }
    void release();
    // The request has no response.
    void suppress() { is_suppressed_ = true; }

  private:
    friend class ResponseQueue;
    ResponseQueue* queue_ = nullptr;
    std::vector<ByteVector> parts_;  // before tail_
    ByteVector tail_;
    std::size_t earlier_tail_bytes_ = 0;
    std::size_t hold_count_ = 1;
    std::size_t request_bytes_ = 0;
    bool is_suppressed_ = false;
};

class ResponseQueue {
  public:
    explicit ResponseQueue(Outbox& outbox) : outbox_(outbox) {}
    ~ResponseQueue();
    ResponseQueue(const ResponseQueue&) = delete;
    ResponseQueue& operator=(const ResponseQueue&) = delete;

    // The length of its frame is filled in when it is sent.
    std::shared_ptr<Response> open(std::size_t request_bytes);
    std::size_t waiting_count() const { return waiting_.size(); }
    std::size_t request_bytes() const { return request_bytes_; }
    Event& advanced() { return advanced_; }

  private:
    friend class Response;
    void advance();
    void send(Response& response);

    Outbox& outbox_;
    std::deque<std::shared_ptr<Response>> waiting_;
    std::size_t request_bytes_ = 0;
    Event advanced_;
};

}  // namespace mortar::kafka
