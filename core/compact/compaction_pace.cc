#include "core/compact/compaction_pace.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/produce/publish.h"

namespace mortar {
namespace {

constexpr Duration COMPACTION_SLICE = milliseconds(1);
constexpr Duration COMPACTION_PAUSE_MAX = milliseconds(100);
constexpr Duration PRODUCER_WINDOW = milliseconds(100);
constexpr std::uint64_t BUSY_BYTES_PER_MS = 1024;
constexpr std::int64_t PAUSE_PER_WORK = 3;
constexpr std::uint64_t BACKLOG_READS_PER_ARRIVED_BYTE = 3;
constexpr std::uint64_t READ_BYTES_PER_THROTTLED_BYTE = 4;
constexpr std::uint64_t THROTTLED_BURST_DIVISOR = 8;
// Producers must not wait for a pass that is itself waiting, as it does for a backup.
constexpr std::int64_t THROTTLING_INTERVALS = 3;

}  // namespace

void CompactionPace::on_caught_up() {
    take_debt_();
    owed_bytes_ = repaid_bytes_ = 0;
}

void CompactionPace::on_backlog_read(std::uint64_t bytes) {
    repaid_bytes_ += bytes / BACKLOG_READS_PER_ARRIVED_BYTE;
}

void CompactionPace::on_progress(std::uint64_t bytes) {
    has_progress_ = true;
    parts_.publisher.throttle().grant(bytes / READ_BYTES_PER_THROTTLED_BYTE);
}

bool CompactionPace::end_round() {
    TopicThrottle& throttle = parts_.publisher.throttle();
    if (std::exchange(has_progress_, false) && throttle.is_active()) {
        throttle_producers();
    } else {
        throttle.release();
    }
    return throttle.is_active();
}

Result<void> CompactionPace::give_way(Fiber& fiber) {
    Env& env = parts_.env;
    charge(env.clock.now() - resumed_at_);
    Duration pause;
    if (unpaid_ >= COMPACTION_SLICE) {
        sample_producers();
        const bool is_in_debt =
            repaid_bytes_ < owed_bytes_ || parts_.publisher.throttle().is_holding();
        if (are_producers_busy_ && !is_in_debt) pause = unpaid_ * PAUSE_PER_WORK;
        unpaid_ = {};
    }
    if (pause > Duration{}) {
        MORTAR_TRY(env.scheduler.sleep_until(
            fiber, deadline_after(env.clock, std::min(pause, COMPACTION_PAUSE_MAX))));
    } else {
        env.scheduler.yield_if_due(fiber);
    }
    resume();
    if (fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
    if (resumed_at_ >= next_throttling_at_) throttle_producers();
    return {};
}

void CompactionPace::throttle_producers() {
    const MonoTime now = parts_.env.clock.now();
    next_throttling_at_ = now + parts_.options.interval;
    parts_.publisher.throttle().hold(find_behind_(),
                                     now + parts_.options.interval * THROTTLING_INTERVALS,
                                     parts_.options.excess_bytes_max / THROTTLED_BURST_DIVISOR);
}

void CompactionPace::sample_producers() {
    const MonoTime now = parts_.env.clock.now();
    if (now - sampled_at_ < PRODUCER_WINDOW) return;
    const Duration elapsed = now - std::exchange(sampled_at_, now);
    const std::uint64_t total = parts_.produce_pace.appended_bytes() - parts_.stats.written_bytes;
    const std::uint64_t produced = total - std::exchange(produced_bytes_, total);
    are_producers_busy_ =
        produced >= BUSY_BYTES_PER_MS * static_cast<std::uint64_t>(elapsed.to_ms());
    owed_bytes_ += take_debt_();
}

}  // namespace mortar
