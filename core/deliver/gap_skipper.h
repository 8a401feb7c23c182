// GapSkipper passes the gap at which a group stands when its partition has lost its owner. A PULL passes all other gaps, but a
// member that leaves right after the last message would leave a trailing gap behind as lag.
// Errors:   none. A failed read is repeated after READ_RETRY_DELAY.
// Suspends: only its own fiber, which takes one partition at a time.
#pragma once

#include <set>

#include "core/deliver/group_store.h"
#include "core/read/message_reader.h"

namespace mortar {

inline constexpr Duration READ_RETRY_DELAY = seconds(1);

class GapSkipper {
  public:
    GapSkipper(Env& env, TimerQueue& timers, Group& fibers, PartitionTable& partitions,
               MessageReader& messages, const GroupStore& store)
        : env_(env),
          fibers_(fibers),
          partitions_(partitions),
          messages_(messages),
          store_(store),
          retry_(timers, [this] { retry(); }) {}

    void on_released(const GroupProgress& group, PartitionIndex partition);

  private:
    void retry();
    void start();
    void run(Fiber& fiber);
    Result<void> skip_gaps(Fiber& fiber, const GroupProgress& group, PartitionIndex partition);
    // The partition's stable end, if it has no owner and there may be a gap between the group and that end.
    std::optional<Sequence> unreached_end(const GroupProgress& group,
                                          PartitionIndex partition) const;

    Env& env_;
    Group& fibers_;
    PartitionTable& partitions_;
    MessageReader& messages_;
    const GroupStore& store_;
    std::set<LedgerKey> queue_;
    std::set<LedgerKey> failed_;
    Timer retry_;
    bool is_running_ = false;
};

}  // namespace mortar
