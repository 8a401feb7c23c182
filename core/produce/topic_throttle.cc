#include "core/produce/topic_throttle.h"

#include <algorithm>
#include <utility>

namespace mortar {

void TopicThrottle::hold(std::set<TopicId> topics, MonoTime until, std::uint64_t burst_bytes) {
    burst_bytes_ = static_cast<std::int64_t>(burst_bytes);
    if (!is_active()) credit_bytes_ = burst_bytes_;
    if (!std::ranges::includes(topics, topics_)) may_go_on_.notify_all();
    topics_ = std::move(topics);
    until_ = until;
}

void TopicThrottle::grant(std::uint64_t bytes) {
    credit_bytes_ = std::min(credit_bytes_ + static_cast<std::int64_t>(bytes), burst_bytes_);
    if (credit_bytes_ > 0) may_go_on_.notify_all();
}

Result<void> TopicThrottle::wait(Fiber& fiber, TopicId topic_id, MonoTime deadline) {
    const auto must_wait = [&] { return holds(topic_id) && clock_.now() < deadline; };
    if (!must_wait()) return {};
    ++delayed_count_;
    while (true) {
        Result<void> woken = may_go_on_.wait(fiber, std::min(deadline, until_));
        if (!woken.is(ErrorCode::TIMED_OUT)) return woken;
        if (!must_wait()) return {};
    }
}

}  // namespace mortar
