// CompactionPace gives compaction a quarter of the event loop while producers are busy, and never pauses it while it is in debt.
// Shape:    bytes that arrive in compacted topics are debt, and reading repays it. A round reads its backlog D twice, each time for
//           a third of its size, and the compacted bytes L once, for their whole size. So it leaves a backlog of 2/3 D + L, which
//           converges to 3 L, where copying adds a third to the producers' writes. A partition that gets mostly new keys
//           causes no debt: its backlog is live data, which compaction cannot free.
// Errors:   CANCELLED.
// Suspends: give_way.
#pragma once

#include "core/compact/compaction_parts.h"

namespace mortar {

class CompactionPace {
  public:
    // take_debt: the Arrivals::message_bytes since its last call that are debt.
    CompactionPace(const CompactionParts& parts, std::function<std::uint64_t()> take_debt)
        : parts_(parts), take_debt_(std::move(take_debt)) {}

    // All that was due has been compacted.
    void on_caught_up();
    // Both count as Arrivals::message_bytes does.
    void on_backlog_read(std::uint64_t bytes);
    void on_compacted_read(std::uint64_t bytes) { repaid_bytes_ += bytes; }
    // After a wait, whose time was not work.
    void resume() { resumed_at_ = parts_.env.clock.now(); }
    // Reading, replicating and storing cost time in other fibers.
    void charge(Duration work) { unpaid_ = unpaid_ + work; }
    // Yields or sleeps for the work since the last call, if that is due.
    Result<void> give_way(Fiber& fiber);

  private:
    void sample_producers();

    const CompactionParts& parts_;
    std::function<std::uint64_t()> take_debt_;
    MonoTime sampled_at_;
    std::uint64_t produced_bytes_ = 0;  // until then, in all topics
    std::uint64_t owed_bytes_ = 0;
    std::uint64_t repaid_bytes_ = 0;
    bool are_producers_busy_ = false;
    MonoTime resumed_at_;
    Duration unpaid_;
};

}  // namespace mortar
