// The part of Publisher that slows connections down while too much waits for its commit.
#include <algorithm>

#include "core/produce/publish.h"

namespace mortar {
namespace {

// Below the 10 s of silence after which a group member on the same connection is expelled.
constexpr Duration TURN_WAIT_MAX = seconds(8);
// By then the stall has been reported.
constexpr Duration STALL_NOTICED_AFTER = QUORUM_TIMEOUT + milliseconds(100);
constexpr Duration STALL_POLL_INTERVAL = milliseconds(20);
// Refusing a large message would make its client send all of it again, so it also waits a little during a stall.
constexpr std::size_t LARGE_PUB_BYTES = 64U << 10;
constexpr Duration LARGE_PUB_WAIT_MIN = seconds(1);

Error no_turn() {
    return make_error(ErrorCode::BACKPRESSURE, "too much waits for its commit: back off, retry");
}

}  // namespace

Result<void> Publisher::wait_for_turn(Fiber& fiber, std::size_t bytes) {
    const MonoTime began = env_.clock.now();
    const MonoTime earliest = bytes > LARGE_PUB_BYTES ? began + LARGE_PUB_WAIT_MIN : began;
    const MonoTime latest = began + TURN_WAIT_MAX;
    const auto deadline = [&] {
        const MonoTime stalls_at = progress_at_ + STALL_NOTICED_AFTER;
        return std::clamp(stalls_at, earliest, latest);
    };
    Result<void> turn = turns_.wait(fiber, {bytes}, deadline);
    if (!turn.is(ErrorCode::TIMED_OUT)) return turn;
    if (deadline() == latest) return no_turn();
    return {};
}

Result<void> Publisher::wait_for_turn(Fiber& fiber, PartitionKey key, AppendQueue::Request request,
                                      MonoTime deadline) {
    while (true) {
        if (!turns_.try_pass(request)) {
            const Result<void> turn = turns_.wait(fiber, request, [deadline] { return deadline; });
            if (turn.is(ErrorCode::TIMED_OUT)) return no_turn();
            MORTAR_TRY(turn);
        }
        if (!is_held_by_stall(key)) return {};
        // Outside the queue, so that other partitions go on.
        while (is_held_by_stall(key)) {
            const MonoTime now = env_.clock.now();
            if (now >= deadline) return no_turn();
            MORTAR_TRY(env_.scheduler.sleep_until(fiber, now + STALL_POLL_INTERVAL));
        }
        request.had_turn = true;
    }
}

// A request may exceed the window, which can be smaller than it.
AppendQueue::Room Publisher::find_room(std::uint64_t bytes_ahead, std::uint64_t bytes) const {
    using Room = AppendQueue::Room;
    if (has_ended_) return Room::FREE;
    bytes_ahead += open_.plain_bytes();
    if (!waiters_.has_room_after(bytes_ahead)) return Room::WINDOW_FULL;
    if (admission_.has_memory_for(bytes_ahead + bytes)) return Room::FREE;
    // Without the lease it will be refused, and its client should look for another leader.
    return appender_.term().check_lease().ok() ? Room::MEMORY_FULL : Room::FREE;
}

// A partition that stays unable to commit while others can is refused at once, so that it does not block their connections.
bool Publisher::is_held_by_stall(PartitionKey key) const {
    if (has_ended_) return false;
    const Partition* partition = partitions_.find(key);
    if (partition == nullptr || partition->commit_seq() >= partition->end().last ||
        appender_.check(*partition).ok())
        return false;
    return (is_stalled_ || waiters_.has_waiters(key)) && appender_.term().check_lease().ok();
}

}  // namespace mortar
