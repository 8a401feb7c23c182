// replica/progress says how far the other parts of the data directory had come, so that a start can tell an old copy of one.
// journal/installed does the same for replica/. Both are written after the fact and never synced: each value is a lower bound, and a missing or corrupt file proves nothing.
// Errors:   save, remove: those of Disk.
// Suspends: what takes Fiber&.
#pragma once

#include "core/env/env.h"
#include "core/log/journal.h"
#include "core/meta/metadata_log.h"

namespace mortar {

inline constexpr FileKind PROGRESS_FILE{"MMPG"};
inline constexpr FileKind INSTALLED_FILE{"MMIE"};
inline constexpr Duration PROGRESS_INTERVAL = seconds(1);
inline constexpr std::size_t PROGRESS_LOG_COUNT_MAX = 256;

struct StorageProgress {
    Sequence metadata;  // committed, and synced here
    Sequence metadata_synced;
    LeaderEpoch installed_epoch;  // only a later leader can truncate what was synced then
    // last_file as in the journal's manifest, and some of the logs that are ahead of it.
    Manifest journal;
};

class ProgressFile {
  public:
    explicit ProgressFile(Disk& disk) : disk_(disk) {}

    StorageProgress load(Fiber& fiber);
    LeaderEpoch load_installed_epoch(Fiber& fiber);
    // Does nothing if the files say that already.
    Result<void> save(Fiber& fiber, const MetadataLog& metadata, Journal& journal,
                      LeaderEpoch installed_epoch);
    // Durably, for a node that goes on with less than it had.
    Result<void> remove(Fiber& fiber);

  private:
    Disk& disk_;
    std::uint64_t last_file_ = 1;
    ByteVector saved_;
    LeaderEpoch saved_epoch_;
};

}  // namespace mortar
