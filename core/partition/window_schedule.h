// WindowSchedule decides which checkpoints of one open log save the producer windows (window_file.h). The file only spares the
// next open from reading records, so a large one is written once those records take 16 times its size. It thus adds at most a
// sixteenth to what the log writes and stores.
// Suspends: remove_file.
#pragma once

#include <string>

#include "core/log/partition_log.h"

namespace mortar {

// Up to this size, writing the windows costs little more than its syncs.
std::uint64_t small_windows_bytes(const PartitionLog& log);

class WindowSchedule {
  public:
    // saved: the last record that the window file or the start file covers.
    explicit WindowSchedule(Sequence saved) : saved_(saved) {}

    bool is_due(const PartitionLog& log, std::uint64_t windows_bytes) const;
    void on_saved(Sequence through);
    // The start file has superseded the file, or trims have left too few records for a file of this size.
    bool is_file_obsolete(const PartitionLog& log, std::uint64_t windows_bytes) const;
    // After a failure, the next call tries again.
    void remove_file(Fiber& fiber, Disk& disk, const std::string& directory, Sequence trimmed);

  private:
    Sequence saved_;
    bool may_have_file_ = true;
};

}  // namespace mortar
