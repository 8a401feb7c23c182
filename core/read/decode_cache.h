// What MessageReader keeps between reads: decoded runs, and decoders that stopped inside a batch. Each kind has a budget.
// Suspends:  nothing.
// Invariant: an entry is found only for the log that it came from, and only until that log is truncated or compacted there.
#pragma once

#include <list>
#include <map>

#include "core/log/partition_log.h"
#include "core/read/batch_decoder.h"
#include "core/read/stored_reader.h"

namespace mortar {

// A key alone does not identify a log: repairs and give-ups replace it.
struct LogIdentity {
    PartitionKey key;
    std::weak_ptr<const PartitionLog> log;
    std::uint64_t cut_id = 0;
    std::uint64_t pass = NOT_COMPACTED;
    Visibility visibility = Visibility::COMMITTED;  // of the reader that decoded the entry

    bool is_same(const LogIdentity& other) const;
};

// A run is *unfinished* while its last reader stands inside it. Finished runs are evicted first, so a fast consumer does not displace
// those of slow ones. The more runs are unfinished, the shorter new ones are, until all consumers fit.
class RunCache {
  public:
    RunCache(const Clock& clock, std::size_t budget_bytes)
        : clock_(clock), budget_bytes_(budget_bytes) {}

    // The run that covers the sequence, or null. Valid until the next change.
    const DecodedRun* find(const LogIdentity& source, Sequence sequence) const;
    // Where a new run from there should end at the latest, and how large it should be.
    Sequence next_cached(PartitionKey key, Sequence from) const;
    std::size_t run_bytes() const;
    // Replaces the runs that it overlaps. The cache may exceed its budget until on_read.
    const DecodedRun& insert(const LogIdentity& source, DecodedRun run);
    // A reader has used the run, and will continue at `next`. It may evict any run.
    void on_read(PartitionKey key, const DecodedRun& run, Sequence next);
    std::size_t used_bytes() const { return used_bytes_; }

  private:
    struct Slot {
        LogIdentity source;
        DecodedRun run;
        MonoTime read_at = {};
        bool is_finished = false;
    };
    using Slots = std::list<Slot>;  // least recently read first

    Slots& list_of(const Slot& slot) { return slot.is_finished ? finished_ : unfinished_; }
    void requeue(Slots::iterator slot, bool is_finished);
    void erase(Slots::iterator slot);

    const Clock& clock_;
    std::size_t budget_bytes_;
    std::size_t used_bytes_ = 0;
    Slots unfinished_;
    Slots finished_;
    std::map<std::pair<PartitionKey, Sequence>, Slots::iterator> by_next_;
};

// Without these, each run of a large batch would be decompressed from the batch's beginning. Beside the budget it keeps the latest
// decoder that is larger than the budget.
class PausedDecoders {
  public:
    explicit PausedDecoders(std::size_t budget_bytes) : budget_bytes_(budget_bytes) {}

    // Of the decoder that `take` would return.
    std::optional<std::size_t> memory_of(const LogIdentity& source, Sequence from) const;
    // The nearest that can still reach the sequence, or null.
    std::unique_ptr<BatchDecoder> take(const LogIdentity& source, Sequence from);
    void put(const LogIdentity& source, std::unique_ptr<BatchDecoder> decoder);
    std::size_t used_bytes() const;

  private:
    struct Slot {
        LogIdentity source;
        std::unique_ptr<BatchDecoder> decoder;
    };
    using Slots = std::list<Slot>;  // oldest first

    Slots::const_iterator find(const LogIdentity& source, Sequence from) const;

    std::size_t budget_bytes_;
    Slots slots_;
};

}  // namespace mortar
