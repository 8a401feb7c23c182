// JournalReplay decides, when a log is opened, which of the journal's records continue it and how far it must reach.
// Records and progress count only if their cut_id is that of the log's checkpoint, so a truncated record never comes back. If the
// checkpoint is lost or old, no record is replayed but all claims count, and the log is faulty unless its segments satisfy them.
#pragma once

#include <optional>
#include <vector>

#include "core/log/checkpoint.h"
#include "core/log/journal_table.h"

namespace mortar {

class JournalReplay {
  public:
    // Knows of nothing.
    JournalReplay() = default;
    // has_checkpoint_file: also if it is corrupt. A single node truncates a log only to drop an incomplete batch, and its
    // journal then says so.
    JournalReplay(const JournalEntry& entry, const std::optional<Checkpoint>& checkpoint,
                  bool has_checkpoint_file, bool is_replicated);

    // Nothing if it was lost with the checkpoint.
    std::optional<std::uint64_t> cut_id() const { return cut_id_; }
    // The checkpoint is not known to be durable by name.
    bool is_cut_id_new() const { return is_cut_id_new_; }
    // The segments were synced up to here.
    const LogEnd& stored() const { return stored_; }
    // The log was durable up to here.
    const LogEnd& claimed() const { return claimed_; }
    // Segments that end there are an old copy, whose last records may have been replaced since.
    bool contradicts(const LogEnd& end) const;

    struct Records {
        std::vector<ByteSpan> records;
        std::vector<std::shared_ptr<const void>> owners;
        LogEnd end;
    };
    Records after(const LogEnd& end) const;

  private:
    std::optional<std::uint64_t> cut_id_ = 0;
    bool is_cut_id_new_ = false;
    bool is_checkpoint_old_ = false;
    LogEnd stored_;
    LogEnd claimed_;
    std::vector<JournalSection> sections_;
};

}  // namespace mortar
