#include "core/session/read_throttle.h"

#include <optional>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/session/limits.h"

namespace mortar {
namespace {

constexpr std::uint32_t SMALL_READ_BYTES = 32 * 1024;
// Leaves half of the request's time for the disk.
constexpr Duration READ_TURN_WAIT_MAX = seconds(1);
constexpr Duration OUTBOX_POLL_INTERVAL = milliseconds(2);

}  // namespace

void ReadThrottle::run(Fiber& fiber, wire::Read read, MonoTime arrived_at, Reply reply,
                       const Serve& serve) {
    // Results grow in memory side by side, before any outbox counts them.
    if (shared_.request_fiber_count > full_reads_max_ &&
        (read.max_bytes == 0 || read.max_bytes > SMALL_READ_BYTES))
        read.max_bytes = SMALL_READ_BYTES;
    std::optional<Quota::Claim> turn;
    if (has_met_pressure_) {
        const Result<void> waited = wait_for_memory(fiber, turn.emplace(shared_.read_turns, 1),
                                                    arrived_at + READ_TURN_WAIT_MAX);
        if (waited.is(ErrorCode::CANCELLED)) return;  // the node stops
        if (!waited.ok())
            return reply.error(make_error(
                ErrorCode::BACKPRESSURE, "the node has no memory for a READ now: back off, retry"));
        read.wait_ms = 0;  // others wait for the turn
    }
    serve(read, std::move(reply));
    has_met_pressure_ =
        shared_.outbox_budget.is_full() || env_.clock.now() >= arrived_at + REQUEST_TIMEOUT;
}

Result<void> ReadThrottle::wait_for_memory(Fiber& fiber, Quota::Claim& turn, MonoTime deadline) {
    MORTAR_TRY(turn.wait(fiber, deadline));
    while (shared_.outbox_budget.is_full()) {
        if (env_.clock.now() >= deadline) return make_error(ErrorCode::TIMED_OUT);
        MORTAR_TRY(
            env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, OUTBOX_POLL_INTERVAL)));
    }
    return {};
}

}  // namespace mortar
