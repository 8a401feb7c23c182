#include "core/produce/backlog_pace.h"

#include <algorithm>

namespace mortar {
namespace {

// Shorter pauses add up to a longer one.
constexpr Duration BACKLOG_PAUSE_MIN = milliseconds(1);
constexpr auto PACE_WINDOW_US = static_cast<std::uint64_t>(BacklogPace::WINDOW.to_us());
constexpr std::uint64_t WINDOW_BUDGET_MIN =
    BacklogPace::COST_PER_SECOND_MIN * PACE_WINDOW_US / 1'000'000;

bool is_clearly_more(std::uint64_t one, std::uint64_t other) {
    return one > other + other / 4;
}

Duration part_of_window(std::uint64_t amount, std::uint64_t whole) {
    return microseconds(
        static_cast<std::int64_t>(std::min(amount, whole) * PACE_WINDOW_US / whole));
}

}  // namespace

void BacklogPace::advance(MonoTime now) {
    if (now < window_end_) return;
    measure(current_);
    previous_cost_ = now < window_end_ + WINDOW ? current_.cost : 0;
    const bool is_probe = current_.has_backlog && ++backlog_window_count_ % PROBE_PERIOD == 0;
    current_ = {.is_paced = does_pacing_help() != is_probe};
    window_end_ = now + WINDOW;
    paced_until_ = now;
    if (current_.is_paced)
        paced_until_ =
            now + part_of_window(previous_cost_ * PUBLISH_RATE_FACTOR, WINDOW_BUDGET_MIN);
}

void BacklogPace::measure(const Window& window) {
    if (window.commit_count == 0) return;
    const Service seen{window.latency_sum_us / window.commit_count, window.cost};
    std::optional<Service>& average =
        window.has_backlog && !window.is_paced ? beside_free_backlog_ : otherwise_;
    const Service before = average.value_or(seen);
    average = Service{(before.latency_us + seen.latency_us) / 2, (before.cost + seen.cost) / 2};
}

// Under overload, admission keeps the latency constant, and only the rate shows what a backlog takes.
bool BacklogPace::does_pacing_help() const {
    if (!beside_free_backlog_ || !otherwise_) return true;
    return is_clearly_more(beside_free_backlog_->latency_us, otherwise_->latency_us) ||
           is_clearly_more(otherwise_->cost, beside_free_backlog_->cost);
}

void BacklogPace::on_published(MonoTime now, std::uint64_t bytes, std::uint64_t count) {
    advance(now);
    current_.cost += bytes + count * MESSAGE_COST;
}

void BacklogPace::on_committed(MonoTime now, Duration latency) {
    advance(now);
    ++current_.commit_count;
    current_.latency_sum_us += static_cast<std::uint64_t>(latency.to_us());
}

MonoTime BacklogPace::on_delivered(MonoTime now, std::uint64_t bytes, std::uint64_t count) {
    advance(now);
    current_.has_backlog = true;
    if (now >= paced_until_) return now;
    const std::uint64_t budget = std::max(WINDOW_BUDGET_MIN, previous_cost_ * PUBLISH_RATE_FACTOR);
    const Duration price = part_of_window(bytes + count * MESSAGE_COST, budget);
    // A debt passes into the next window only if the publishers leave backlogs no free time.
    const MonoTime latest = paced_until_ < window_end_ ? paced_until_ : now + WINDOW;
    paid_at_ = std::min(std::max(paid_at_, now) + price, latest);
    return paid_at_ - now < BACKLOG_PAUSE_MIN ? now : paid_at_;
}

}  // namespace mortar
