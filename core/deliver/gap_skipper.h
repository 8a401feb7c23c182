// GapSkipper passes the gap at which a group stands when its partition has lost its owner. A PULL passes all other gaps, but a
// member that leaves right after the last message would leave a trailing gap behind as lag.
// Errors:   none. If a read fails, the gap stays until the next PULL.
// Suspends: only its own fiber, which takes one partition at a time.
#pragma once

#include <set>

#include "core/deliver/group_store.h"
#include "core/read/message_reader.h"

namespace mortar {

class GapSkipper {
  public:
    GapSkipper(Scheduler& scheduler, Group& fibers, const MetadataLog& metadata,
               PartitionTable& partitions, MessageReader& messages, const GroupStore& store)
        : scheduler_(scheduler),
          fibers_(fibers),
          metadata_(metadata),
          partitions_(partitions),
          messages_(messages),
          store_(store) {}

    void on_released(const GroupProgress& group, PartitionIndex partition);

  private:
    void run(Fiber& fiber);
    Result<void> skip_gaps(Fiber& fiber, const GroupProgress& group, PartitionIndex partition);
    // The partition's end, if it has no owner and the group has not got there.
    std::optional<Sequence> unreached_end(const GroupProgress& group,
                                          PartitionIndex partition) const;

    Scheduler& scheduler_;
    Group& fibers_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    MessageReader& messages_;
    const GroupStore& store_;
    std::set<LedgerKey> queue_;
    bool is_running_ = false;
};

}  // namespace mortar
