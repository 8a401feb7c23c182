// DirectoryCheck compares the parts of a data directory with each other at startup, to find one that is missing or an old copy.
// Such a node must not run: whatever it wrote would contradict the real part, or be hidden by it, when that returns.
// Each find function describes what it has found, for the operator. What cannot be read is left to recovery.
// Suspends: what takes Fiber&.
#pragma once

#include <optional>
#include <string>

#include "core/partition/partition_table.h"
#include "core/partition/progress_file.h"

namespace mortar {

class DirectoryCheck {
  public:
    using Finding = std::optional<std::string>;

    // Before recovery changes anything.
    DirectoryCheck(Fiber& fiber, Disk& disk, StorageProgress progress);

    Finding find_missing(Fiber& fiber, const std::string& directory) const;
    Finding find_old_journal() const;
    Finding find_old_metadata(const MetadataLog& metadata) const;
    // It lacks mutations that this node has confirmed, without knowing whether they were committed.
    bool lacks_metadata_tail(const MetadataLog& metadata, LeaderEpoch promised_epoch) const;
    // A log that had segments, if topics/ is missing or empty.
    std::optional<PartitionKey> log_without_volume(Fiber& fiber, const MetadataLog& metadata) const;
    // The logs that look intact, but end before what they had synced since the last manifest.
    std::vector<PartitionKey> shortened_logs(PartitionTable& partitions,
                                             const JournalTable& table) const;

  private:
    Disk& disk_;
    StorageProgress progress_;
    std::optional<Manifest> manifest_;
};

}  // namespace mortar
