#include "core/kafka/response_queue.h"

#include <utility>

namespace mortar::kafka {

void Response::attach(ByteVector bytes) {
    earlier_tail_bytes_ += tail_.size();
    if (!tail_.empty()) parts_.push_back(std::exchange(tail_, {}));
    parts_.push_back(std::move(bytes));
}

void Response::release() {
    MORTAR_ASSERT(hold_count_ > 0);
    if (--hold_count_ == 0 && queue_ != nullptr) queue_->advance();
}

ResponseQueue::~ResponseQueue() {
    for (const std::shared_ptr<Response>& response : waiting_)
        response->queue_ = nullptr;
}

std::shared_ptr<Response> ResponseQueue::open(std::size_t request_bytes) {
    constexpr std::size_t USUAL_RESPONSE_BYTES = 128;
    Response& response = *waiting_.emplace_back(std::make_shared<Response>());
    response.queue_ = this;
    response.request_bytes_ = request_bytes;
    response.tail_.reserve(USUAL_RESPONSE_BYTES);
    response.tail_.resize(wire::LENGTH_BYTES);
    request_bytes_ += request_bytes;
    return waiting_.back();
}

void ResponseQueue::advance() {
    for (; !waiting_.empty() && waiting_.front()->hold_count_ == 0; waiting_.pop_front()) {
        Response& response = *waiting_.front();
        request_bytes_ -= response.request_bytes_;
        if (!response.is_suppressed_) send(response);
        advanced_.notify_all();
    }
}

void ResponseQueue::send(Response& response) {
    std::size_t bytes = response.tail_.size();
    for (const ByteVector& part : response.parts_)
        bytes += part.size();
    ByteVector& first = response.parts_.empty() ? response.tail_ : response.parts_.front();
    store_be(first.data(), static_cast<std::uint32_t>(bytes - wire::LENGTH_BYTES));
    for (ByteVector& part : response.parts_)
        outbox_.push(std::move(part));
    outbox_.push(std::move(response.tail_));
}

}  // namespace mortar::kafka
