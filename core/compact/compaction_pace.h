// CompactionPace gives compaction a quarter of the event loop while producers are busy, and never pauses it while it is in debt.
// Shape:    bytes that arrive in compacted topics are debt, and reading repays it. A round reads its backlog D twice, each time for
//           a third of its size, and the compacted bytes L once, for their whole size. So it leaves a backlog of 2/3 D + L, which
//           converges to 3 L, where copying adds a third to the producers' writes. A partition that gets mostly new keys
//           causes no debt: its backlog is live data, which compaction cannot free.
//           If it falls behind all the same, the producers of those topics may append only a quarter of what it reads. A pass reads
//           its backlog twice, so about half as much arrives meanwhile, and the backlog shrinks.
// Errors:   CANCELLED.
// Suspends: give_way.
#pragma once

#include <set>

#include "core/compact/compaction_parts.h"

namespace mortar {

class CompactionPace {
  public:
    // take_debt: the Arrivals::message_bytes since its last call that are debt.
    // find_behind: the topics in which compaction has fallen behind.
    CompactionPace(const CompactionParts& parts, std::function<std::uint64_t()> take_debt,
                   std::function<std::set<TopicId>()> find_behind)
        : parts_(parts), take_debt_(std::move(take_debt)), find_behind_(std::move(find_behind)) {}

    // A pass has read records of this size.
    void on_progress(std::uint64_t bytes);
    // True if producers are still throttled, so that the next round must begin at once. Otherwise they are released.
    bool end_round();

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
    void throttle_producers();

    const CompactionParts& parts_;
    std::function<std::uint64_t()> take_debt_;
    std::function<std::set<TopicId>()> find_behind_;
    MonoTime next_throttling_at_;
    bool has_progress_ = false;  // in this round
    MonoTime sampled_at_;
    std::uint64_t produced_bytes_ = 0;  // until then, in all topics
    std::uint64_t owed_bytes_ = 0;
    std::uint64_t repaid_bytes_ = 0;
    bool are_producers_busy_ = false;
    MonoTime resumed_at_;
    Duration unpaid_;
};

}  // namespace mortar
