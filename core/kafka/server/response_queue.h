// ResponseQueue moves a connection's responses to its outbox in the order of their requests.
// Owns:     a Response is shared with the commits that it waits for, and they may outlast the connection.
// Suspends: nothing.
#pragma once

#include <deque>
#include <memory>

#include "core/kafka/protocol/requests.h"
#include "core/wire/outbox.h"

namespace mortar::kafka {

class ResponseQueue;

class Response {
  public:
    // body: of the response type of the request's API. It is encoded at once.
    void set(void* body) { frame_ = encode_response(head_, body); }
    // The same, but it may change until the last hold is released.
    void set_later(std::shared_ptr<void> body) { body_ = std::move(body); }
    // Adds to the estimated size of such a body.
    void expect(std::size_t bytes) { expected_bytes_ += bytes; }
    // Without record batches.
    std::size_t size_bytes() const { return expected_bytes_ + frame_.size() - frame_.batch_bytes; }
    // It is sent once every hold is released. It starts with one.
    void hold() { ++hold_count_; }
    void release();
    // The request has no response.
    void suppress() { is_suppressed_ = true; }

  private:
    friend class ResponseQueue;
    ResponseQueue* queue_ = nullptr;
    RequestHead head_;
    std::shared_ptr<void> body_;
    FrameParts frame_;
    std::size_t expected_bytes_ = 0;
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

    std::shared_ptr<Response> open(const RequestHead& head, std::size_t request_bytes);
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
