// CorruptionWatch keeps the checkers' view of corrupt and replaced disks up to date. It salvages a corrupt log's records before
// anything can remove them: the corruption itself, a recovery, a repair or the loss of the disk.
#pragma once

#include "sim/state/run_state.h"

namespace mortar::sim {

class CorruptionWatch {
  public:
    explicit CorruptionWatch(RunState& state);

    void before_corruption(std::size_t broker, const std::string& path, ByteSpan intact);
    void on_corrupted(BrokerNode& broker, const std::string& path);
    // A journal file's corrupt head also takes the records that were synced to that file afterwards.
    void extend_to_later_records(BrokerNode& broker);
    // The broker has died, or has met corruption.
    void before_recovery(BrokerNode& broker);
    // Call it while the durable image still has the old segment.
    void on_segment_rewritten(std::size_t broker, PartitionKey log, const std::string& path);
    // The broker is about to lose its promise, and with before_wipe all other files too.
    void before_blank(BrokerNode& broker);
    void before_wipe(BrokerNode& broker);

  private:
    RunState& state_;
    Corruptions& corruptions_;
};

}  // namespace mortar::sim
