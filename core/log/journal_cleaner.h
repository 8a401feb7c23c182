// JournalCleaner frees the journal's files. It starts a new file, has the logs write the older files' records to their segments,
// saves a manifest that names the new file as the first, and only then removes the older ones.
// While files fill up before their interval ends, it keeps the latest for reuse. A pass that comes on time or on request frees that space.
// The records of a log that is closed or corrupt are written to the new file again, so that one such log does not keep all files.
// So are those for whose segments the disk has no room. If they do not fit there either, the pass waits for space.
// If they are few and the pass would free much more, it removes the reserve file to make that space.
// Errors: those of Disk, CANCELLED. run retries.
#pragma once

#include <optional>
#include <vector>

#include "core/log/journal.h"
#include "core/log/write_back_pacer.h"

namespace mortar {

class JournalCleaner {
  public:
    JournalCleaner(Env& env, Journal& journal);

    // Until it is cancelled.
    void run(Fiber& fiber);
    void on_round();
    // Starts the log's write-back if it is due.
    void on_appended(JournalLink& link, std::size_t bytes);
    void request();
    // What a reused file that is being freed holds after its rounds.
    std::uint64_t stale_bytes() const { return pass_ ? pass_->stale_bytes : 0; }
    // When all logs are closed: leaves an empty journal if their segments hold everything.
    Result<void> finish(Fiber& fiber);

  private:
    struct Target {
        PartitionKey log;
        std::uint64_t cut_id = 0;
        Sequence through;
    };
    // What must happen before the files that precede first_file can go.
    struct Pass {
        std::uint64_t first_file = 0;
        std::uint64_t freed_bytes = 0;
        std::uint64_t stale_bytes = 0;
        bool keeps_spare = false;  // the last of those files
        std::vector<Target> targets;
        bool has_carried = false;  // so a retry does not copy the backlog again
        bool lacks_space = false;  // the last write-back left out a log
        bool has_saved = false;    // the manifest, although the pass waits for space
    };

    bool is_urgent() const;
    bool is_worth_reusing() const;
    Result<void> clean(Fiber& fiber);
    Result<void> begin_pass(Fiber& fiber);
    // The log, if it is open and has yet to store the target's records.
    JournalLink* owing(const Target& target) const;
    // A pass is late once the journal holds so much.
    std::uint64_t late_bytes() const { return journal_.options().file_bytes * 7 / 4; }
    bool is_paced() const;
    // False if the pace does not allow the log's write-back yet.
    bool take_turn(const JournalLink& link, std::uint64_t bytes_per_sync = 0);
    // As how many bytes the pace counts each sync of this pass.
    std::uint64_t price_of_sync() const;
    Result<void> write_back(Fiber& fiber);
    void sample_space(Fiber& fiber);
    // False if the log owes nothing, or has no room for it.
    bool keep_writing(const Target& target);
    Result<std::vector<JournalSection>> copy_owed_records() const;
    Result<void> carry_backlog(Fiber& fiber);
    Result<void> keep_spare(Fiber& fiber);
    Result<void> remove_freed_files(Fiber& fiber);

    Env& env_;
    Journal& journal_;
    WriteBackPacer pacer_;
    std::optional<Pass> pass_;
    DiskSpace space_;                  // less what the write-backs since the sample take
    bool has_rounds_ = true;           // since the last pass began
    std::uint64_t carried_bytes_ = 0;  // by the last pass
    bool has_freed_files_ = false;     // that are still to be removed
    bool is_requested_ = false;
    bool is_finishing_ = false;
    Event wanted_;
};

}  // namespace mortar
