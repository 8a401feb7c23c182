#include "core/produce/backlog_pace.h"

#include <algorithm>

namespace mortar {
namespace {

// Shorter pauses add up to a longer one.
constexpr Duration BACKLOG_PAUSE_MIN = milliseconds(1);

}  // namespace

void BacklogPace::advance(MonoTime now) {
    if (idle_since_ < now) {
        current_.idle_time = current_.idle_time + (now - idle_since_);
        idle_since_ = now;
    }
    if (now < window_end_) return;
    previous_ = now < window_end_ + WINDOW ? current_ : Window{};
    current_ = {};
    window_end_ = now + WINDOW;
}

void BacklogPace::on_published(MonoTime now, std::uint64_t bytes, std::size_t waiting_count,
                               std::uint64_t count) {
    advance(now);
    idle_since_ = NEVER;
    current_.cost += bytes + count * MESSAGE_COST;
    current_.is_busy = current_.is_busy || waiting_count >= BUSY_PUB_COUNT;
}

void BacklogPace::on_idle(MonoTime now) {
    advance(now);
    idle_since_ = now;
}

MonoTime BacklogPace::on_delivered(MonoTime now, std::uint64_t bytes, std::uint64_t count) {
    advance(now);
    if (!previous_.is_busy || previous_.idle_time >= WINDOW / 2) return now;
    const auto window_us = static_cast<std::uint64_t>(WINDOW.to_us());
    const std::uint64_t budget =
        std::max(COST_PER_SECOND_MIN * window_us / 1'000'000, previous_.cost * PUBLISH_RATE_FACTOR);
    const std::uint64_t price_us = (bytes + count * MESSAGE_COST) * window_us / budget;
    paid_at_ = std::min(std::max(paid_at_, now) + microseconds(static_cast<std::int64_t>(price_us)),
                        now + WINDOW);
    return paid_at_ - now < BACKLOG_PAUSE_MIN ? now : paid_at_;
}

}  // namespace mortar
