#include "core/kafka/server/response_queue.h"

#include <utility>

namespace mortar::kafka {

void Response::release() {
    MORTAR_ASSERT(hold_count_ > 0);
    if (--hold_count_ == 0 && queue_ != nullptr) queue_->advance();
}

ResponseQueue::~ResponseQueue() {
    for (const std::shared_ptr<Response>& response : waiting_)
        response->queue_ = nullptr;
}

std::shared_ptr<Response> ResponseQueue::open(const RequestHead& head, std::size_t request_bytes) {
    Response& response = *waiting_.emplace_back(std::make_shared<Response>());
    response.queue_ = this;
    response.request_bytes_ = request_bytes;
    response.head_ = head;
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
    if (response.body_ != nullptr) response.set(response.body_.get());
    for (FramePart& part : response.frame_.parts)
        outbox_.push(std::move(part.owned), part.attached, std::move(part.owner));
    outbox_.push(std::move(response.frame_.tail));
}

}  // namespace mortar::kafka
