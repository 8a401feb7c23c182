// JournalTable holds what a node knows of each log outside that log's directory, and saves it as the manifest.
// The manifest is a checkpoint for all logs at once: a log that ends before its entry has lost synced records.
// Errors:   save: those of Disk, CANCELLED.
// Durable:  the progress that each entry had when save was called, once it returned OK.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "core/env/disk.h"
#include "core/fiber/mutex.h"
#include "core/log/journal_format.h"

namespace mortar {

class JournalLink;

struct JournalEntry {
    LogProgress progress;
    LogProgress saved;  // in the manifest
    // While the log is open and intact. Its records that are only in the journal are then in its own memory.
    JournalLink* link = nullptr;
    // Otherwise they are here, oldest first.
    std::vector<JournalSection> backlog;

    bool was_truncated() const;
};

class JournalTable {
  public:
    using Entries = std::map<PartitionKey, JournalEntry>;

    explicit JournalTable(Disk& disk) : disk_(disk) {}

    void load(const Manifest& manifest, std::vector<JournalSection> sections);
    // Valid until the log is forgotten.
    JournalEntry& at(PartitionKey log) { return entries_[log]; }
    const JournalEntry* find(PartitionKey log) const;
    const Entries& entries() const { return entries_; }
    // The logs that have had records.
    std::vector<PartitionKey> written_logs() const;
    // For deleted logs, which are not open.
    void forget_if(const std::function<bool(PartitionKey)>& is_deleted);

    bool is_saved(PartitionKey log, Sequence through) const;
    bool has_changed() const;
    // The first and the last journal file that the latest manifest of this process names.
    std::uint64_t saved_first_file() const { return saved_first_file_; }
    std::uint64_t saved_last_file() const { return saved_last_file_; }
    // Does nothing if a save that was under way has made is_done true.
    Result<void> save(Fiber& fiber, std::uint64_t first_file, std::uint64_t last_file,
                      const std::function<bool()>& is_done = nullptr);

  private:
    Disk& disk_;
    Entries entries_;
    // These never go back, whatever order the saves come in.
    std::uint64_t first_file_ = 0;
    std::uint64_t last_file_ = 0;
    std::uint64_t saved_first_file_ = 0;
    std::uint64_t saved_last_file_ = 0;
    Mutex saving_;
};

}  // namespace mortar
