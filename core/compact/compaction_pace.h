// CompactionPace gives compaction a quarter of the event loop while producers are busy, and more when it falls behind them.
// Errors:   CANCELLED.
// Suspends: give_way.
#pragma once

#include "core/compact/compaction_parts.h"

namespace mortar {

class CompactionPace {
  public:
    explicit CompactionPace(const CompactionParts& parts) : parts_(parts) {}

    // All that was due has been compacted.
    void on_caught_up();
    // After a wait, whose time was not work.
    void resume() { resumed_at_ = parts_.env.clock.now(); }
    // Reading, replicating and storing cost time in other fibers.
    void charge(Duration work) { unpaid_ = unpaid_ + work; }
    // Yields or sleeps for the work since the last call, if that is due.
    Result<void> give_way(Fiber& fiber);

  private:
    struct Sample {
        MonoTime time;
        std::uint64_t produced_bytes = 0;
        std::uint64_t read_bytes = 0;
    };
    Sample take_sample() const;
    std::int64_t pause_factor();

    const CompactionParts& parts_;
    Sample caught_up_;
    Sample window_;
    bool are_producers_busy_ = false;
    MonoTime resumed_at_;
    Duration unpaid_;
};

}  // namespace mortar
