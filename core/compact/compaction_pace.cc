#include "core/compact/compaction_pace.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/produce/pace.h"

namespace mortar {
namespace {

constexpr Duration COMPACTION_SLICE = milliseconds(1);
constexpr Duration COMPACTION_PAUSE_MAX = milliseconds(100);
constexpr Duration PRODUCER_WINDOW = milliseconds(100);
constexpr std::uint64_t BUSY_BYTES_PER_MS = 1024;
constexpr std::int64_t PAUSE_FACTOR_MAX = 3;
// Each such time behind the producers lowers the factor by one.
constexpr Duration COMPACTION_PATIENCE = seconds(30);
// A byte is read for the key map and for the copy.
constexpr std::uint64_t READS_PER_PRODUCED_BYTE = 2;

}  // namespace

void CompactionPace::on_caught_up() {
    caught_up_ = take_sample();
}

Result<void> CompactionPace::give_way(Fiber& fiber) {
    Env& env = parts_.env;
    charge(env.clock.now() - resumed_at_);
    const Duration pause =
        unpaid_ < COMPACTION_SLICE ? Duration{} : std::exchange(unpaid_, {}) * pause_factor();
    if (pause > Duration{}) {
        MORTAR_TRY(env.scheduler.sleep_until(
            fiber, deadline_after(env.clock, std::min(pause, COMPACTION_PAUSE_MAX))));
    } else {
        env.scheduler.yield_if_due(fiber);
    }
    resume();
    if (fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
    return {};
}

CompactionPace::Sample CompactionPace::take_sample() const {
    return {parts_.env.clock.now(),
            parts_.produce_pace.appended_bytes() - parts_.stats.written_bytes,
            parts_.stats.read_bytes};
}

std::int64_t CompactionPace::pause_factor() {
    const Sample now = take_sample();
    if (const Duration elapsed = now.time - window_.time; elapsed >= PRODUCER_WINDOW) {
        are_producers_busy_ = now.produced_bytes - window_.produced_bytes >=
                              BUSY_BYTES_PER_MS * static_cast<std::uint64_t>(elapsed.to_ms());
        window_ = now;
    }
    if (!are_producers_busy_) return 0;
    const std::uint64_t produced_bytes = now.produced_bytes - caught_up_.produced_bytes;
    if (now.read_bytes - caught_up_.read_bytes >= produced_bytes * READS_PER_PRODUCED_BYTE)
        return PAUSE_FACTOR_MAX;
    return PAUSE_FACTOR_MAX -
           std::min(PAUSE_FACTOR_MAX, (now.time - caught_up_.time).ns / COMPACTION_PATIENCE.ns);
}

}  // namespace mortar
