#include "core/wire/outbox.h"

#include <utility>

#include "core/wire/codec.h"

namespace mortar {

Outbox::~Outbox() {
    if (budget_ != nullptr) budget_->release(size_bytes_);
}

void Outbox::count(std::size_t bytes) {
    size_bytes_ += bytes;
    if (budget_ != nullptr) budget_->charge(bytes);
}

void Outbox::push(ByteVector frames) {
    if (observer_ != nullptr) observer_->on_push(*this, frames, {});
    queue(std::move(frames));
}

void Outbox::append(ByteSpan frames) {
    if (observer_ != nullptr) observer_->on_push(*this, frames, {});
    queue_copy(frames);
}

void Outbox::queue(ByteVector frames) {
    if (finished_ || frames.empty()) return;
    if (!gather(frames, true)) {
        count(frames.size());
        parts_.push_back({std::move(frames), {}, nullptr, true});
    }
    ready_.notify_one();
}

void Outbox::queue_copy(ByteSpan frames) {
    if (finished_ || frames.empty()) return;
    if (!gather(frames, true)) {
        count(frames.size());
        parts_.push_back({ByteVector(frames.begin(), frames.end()), {}, nullptr, true});
    }
    ready_.notify_one();
}

void Outbox::push(ByteVector head, ByteSpan value, std::shared_ptr<const void> owner) {
    if (observer_ != nullptr) observer_->on_push(*this, head, value);
    if (finished_) return;
    if (value.size() <= COPY_BYTES_MAX) {
        head.insert(head.end(), value.begin(), value.end());
        queue(std::move(head));
        return;
    }
    MORTAR_ASSERT(owner != nullptr);
    if (!gather(head, false)) {
        count(head.size());
        parts_.push_back({std::move(head), {}, nullptr, false});
    }
    count(value.size());
    parts_.push_back({{}, value, std::move(owner), true});
    ready_.notify_one();
}

void Outbox::push(ByteVector head, ByteSpan value, std::shared_ptr<const void> owner,
                  ByteSpan trailer) {
    if (observer_ != nullptr) {
        ByteVector rest(value.begin(), value.end());
        rest.insert(rest.end(), trailer.begin(), trailer.end());
        observer_->on_push(*this, head, rest);
    }
    if (finished_) return;
    MORTAR_ASSERT(owner != nullptr && !value.empty() && !trailer.empty());
    if (!gather(head, false)) {
        count(head.size());
        parts_.push_back({std::move(head), {}, nullptr, false});
    }
    count(value.size() + trailer.size());
    parts_.push_back({{}, value, std::move(owner), false});
    parts_.push_back({ByteVector(trailer.begin(), trailer.end()), {}, nullptr, true});
    ready_.notify_one();
}

bool Outbox::gather(ByteSpan bytes, bool ends_frame) {
    if (bytes.size() > COPY_BYTES_MAX || parts_.empty()) return false;
    Part& last = parts_.back();
    if (last.owner != nullptr || last.owned.size() + bytes.size() > GATHER_BYTES_MAX) return false;
    MORTAR_ASSERT(last.ends_frame);
    last.owned.insert(last.owned.end(), bytes.begin(), bytes.end());
    last.ends_frame = ends_frame;
    count(bytes.size());
    return true;
}

void Outbox::finish() {
    finished_ = true;
    ready_.notify_all();
    drained_.notify_all();
}

std::vector<Outbox::Part> Outbox::take() {
    return std::exchange(parts_, {});
}

void Outbox::done_writing(std::size_t bytes) {
    MORTAR_ASSERT(bytes <= size_bytes_);
    size_bytes_ -= bytes;
    written_bytes_ += bytes;
    if (budget_ != nullptr) budget_->release(bytes);
    drained_.notify_all();
}

Reply::Reply(std::shared_ptr<ReplyQueue> queue, std::uint64_t slot, wire::Op op)
    : queue_(std::move(queue)), slot_(slot), op_(op) {}

bool Reply::is_awaited() const {
    return queue_ != nullptr && queue_->is_awaited(slot_);
}

void LaterPushes::push(ByteSpan frames) const {
    if (queue_ != nullptr) queue_->push_behind(slot_, frames);
}

void Reply::ok(ByteSpan result) {
    MORTAR_ASSERT(is_pending());
    // Only queries have results of this size, and they can be repeated.
    const OutboxBudget* budget = is_awaited() ? queue_->outbox_->budget_ : nullptr;
    if (result.size() > OutboxBudget::SHARE_BYTES && budget != nullptr && budget->is_full())
        return error(make_error(ErrorCode::BACKPRESSURE,
                                "the node has no memory for this result now: back off, retry"));
    queue_->scratch_.clear();
    wire::encode(queue_->scratch_, wire::Ok{op_, result});
    std::exchange(queue_, nullptr)->answer(slot_, false);
}

template <class T>
void Reply::ok_result(const T& result) {
    MORTAR_ASSERT(is_pending());
    queue_->scratch_.clear();
    wire::encode_ok(queue_->scratch_, result);
    std::exchange(queue_, nullptr)->answer(slot_, false);
}

void Reply::ok(const wire::DeclareResult& result) {
    ok_result(result);
}
void Reply::ok(const wire::PubResult& result) {
    ok_result(result);
}
void Reply::ok(const wire::SubResult& result) {
    ok_result(result);
}
void Reply::ok(const wire::CreditResult& result) {
    ok_result(result);
}

void Reply::error(const Error& error) {
    MORTAR_ASSERT(is_pending());
    const bool local = is_local(error.code);
    if (local && queue_->on_internal_error_) queue_->on_internal_error_(op_, error);
    const ErrorInfo& info = error_info(local ? ErrorCode::INTERNAL : error.code);
    const std::string_view text = local || error.detail.empty() ? info.client_does : error.detail;
    if (is_awaited() &&
        (info.code == ErrorCode::STALE_LEADER_EPOCH || info.code == ErrorCode::LEASE_EXPIRED ||
         info.code == ErrorCode::PRODUCER_EPOCH_STALE))
        queue_->outbox_->has_redirected_ = true;
    queue_->scratch_.clear();
    wire::encode_err(queue_->scratch_, info.code, static_cast<std::uint8_t>(op_), text);
    std::exchange(queue_, nullptr)->answer(slot_, info.closes);
}

Reply ReplyQueue::open(wire::Op op, std::size_t request_bytes) {
    MORTAR_ASSERT(!closing_);
    count_requests(slots_.size() + 1);
    slots_.push_back({{}, false, request_bytes});
    unanswered_bytes_ += request_bytes;
    return {shared_from_this(), first_slot_ + slots_.size() - 1, op};
}

void ReplyQueue::release_charge(Slot& slot) {
    if (slot.charged_bytes > 0) outbox_->budget_->release(std::exchange(slot.charged_bytes, 0));
}

void ReplyQueue::count_requests(std::size_t new_count) {
    if (outbox_ == nullptr || outbox_->budget_ == nullptr) return;
    std::size_t& extra_count = outbox_->budget_->extra_request_count_;
    extra_count += std::max(new_count, OutboxBudget::SHARE_REQUEST_COUNT);
    extra_count -= std::max(slots_.size(), OutboxBudget::SHARE_REQUEST_COUNT);
}

void ReplyQueue::detach() {
    count_requests(0);
    for (Slot& slot : slots_)
        release_charge(slot);
    if (outbox_ != nullptr && outbox_->observer_ != nullptr)
        outbox_->observer_->on_detached(*outbox_);
    outbox_ = nullptr;
    closing_ = true;
    on_internal_error_ = {};
    slots_.clear();
    unanswered_bytes_ = 0;
    answered_.notify_all();
}

bool ReplyQueue::is_awaited(std::uint64_t slot) const {
    if (outbox_ == nullptr || slot < first_slot_) return false;
    MORTAR_ASSERT(slot - first_slot_ < slots_.size());
    return slots_[slot - first_slot_].frame.empty();
}

void ReplyQueue::expire(std::uint64_t slot, wire::Op op, const Error& error) {
    if (is_awaited(slot)) Reply(shared_from_this(), slot, op).error(error);
}

void ReplyQueue::answer(std::uint64_t slot, bool closes) {
    // Otherwise scratch_ would keep the capacity of the connection's largest result.
    ByteVector large;
    if (scratch_.size() > OutboxBudget::SHARE_BYTES) large.swap(scratch_);
    const ByteSpan frame = large.empty() ? scratch_ : large;
    if (!is_awaited(slot)) return;
    if (outbox_->observer_ != nullptr) outbox_->observer_->on_response(*outbox_, slot, frame);
    closing_ = closing_ || closes;
    if (slot != first_slot_) {
        Slot& waiting = slots_[slot - first_slot_];
        waiting.charged_bytes = outbox_->budget_ == nullptr ? 0 : large.size();
        if (waiting.charged_bytes > 0) outbox_->budget_->charge(waiting.charged_bytes);
        waiting.frame = large.empty() ? scratch_ : std::move(large);
        waiting.closes = closes;
        return;
    }
    if (large.empty()) {
        outbox_->queue_copy(scratch_);
    } else {
        outbox_->queue(std::move(large));
    }
    leave(closes);
    while (outbox_ != nullptr && !slots_.empty() && !slots_.front().frame.empty()) {
        Slot& next = slots_.front();
        release_charge(next);
        outbox_->queue(std::move(next.frame));
        leave(next.closes);
    }
    answered_.notify_all();
}

void ReplyQueue::push_behind(std::uint64_t slot, ByteSpan frames) {
    if (outbox_ == nullptr) return;
    if (outbox_->observer_ != nullptr) outbox_->observer_->on_push(*outbox_, frames, {});
    if (slot < first_slot_) return outbox_->queue_copy(frames);
    ByteVector& answer = slots_[slot - first_slot_].frame;
    MORTAR_ASSERT(!answer.empty());
    answer.insert(answer.end(), frames.begin(), frames.end());
}

// The first slot's frame is in the outbox.
void ReplyQueue::leave(bool closes) {
    unanswered_bytes_ -= slots_.front().request_bytes;
    count_requests(slots_.size() - 1);
    slots_.pop_front();
    ++first_slot_;
    if (!closes) return;
    // Nothing may follow an ERR that closes: the answers behind it are never sent.
    outbox_->finish();
    detach();
}

}  // namespace mortar
