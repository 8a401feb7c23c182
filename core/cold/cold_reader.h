// ColdReader reads the records that a partition has only in the object store. A node has one, which outlasts its terms.
// Shape:     a result with at least half of a block shares its bytes, and counts them all as pinned. A smaller one is a copy.
//            Neither keeps a block in the cache. Searches of the index ask the store nothing.
// Owns:      the caches of blocks and of index entries, and the requests to the store.
// Errors:    STORE_UNAVAILABLE while a block has not arrived, or TIMED_OUT once it is overdue for a look-up;
//            OBJECT_MISSING and OBJECT_CORRUPT, which name the object and are logged; TRIMMED if retention has removed
//            the sequence; those of ObjectIndex.
// Suspends:  what takes Fiber&.
// Invariant: what it cannot read is an error, and never a gap.
#pragma once

#include "core/cold/block_fetcher.h"
#include "core/cold/fault_log.h"
#include "core/cold/object_index.h"
#include "core/log/segment.h"

namespace mortar {

class MetadataLog;

struct ColdRecords : RecordBatch {
    std::vector<AbortedTransaction> aborted;  // those that overlap the records, by marker
};

class ColdReader {
  public:
    ColdReader(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
               const ColdOptions& options, std::shared_ptr<MemoryAccount> account = nullptr);
    // Serves the reads until it is cancelled. A node without a store need not call it.
    void run(Fiber& fiber);

    // As Partition::read, but it ends with a block. Without a StoreWait, it waits until the block is STORE_WAIT_MAX overdue.
    Result<ColdRecords> read(Fiber& fiber, PartitionKey key, Sequence from, Sequence through,
                             std::uint64_t bytes_max, StoreWait* wait);

    Result<LeaderEpoch> epoch_at(Fiber& fiber, PartitionKey key, Sequence sequence);
    // The first block from the one with `from` on, in which that maximum is at least unix_ms.
    Result<std::optional<BlockEntry>> find_block(Fiber& fiber, PartitionKey key, Sequence from,
                                                 std::int64_t RecordTotals::*time,
                                                 std::int64_t unix_ms);
    // At least the highest event time up to that sequence. Deleted and later records may count too.
    Result<std::int64_t> event_time_bound(Fiber& fiber, PartitionKey key, Sequence through);
    // The whole blocks of a range, which begins with a block's first sequence if there are any.
    struct WholeBlocks {
        Sequence next;  // after them
        std::int64_t highest_event_unix_ms = NO_EVENT_TIME;
    };
    Result<WholeBlocks> sum_blocks(Fiber& fiber, PartitionKey key, Sequence from, Sequence through);

    // After a failed read: the end of its block if that is missing or corrupt, the highest sequence if the block is overdue, and
    // else 0.
    Sequence unreadable_through(PartitionKey key, Sequence sequence);
    ColdStatus status() const;

  private:
    bool is_retained(PartitionKey key, Sequence sequence) const;
    // The object that has the sequence.
    Result<IndexedObject> locate(Fiber& fiber, PartitionKey key, Sequence sequence);
    Result<BlockCache::Slot*> load(Fiber& fiber, PartitionKey key, const BlockRef& ref,
                                   Sequence from, StoreWait* wait);
    Error report(PartitionKey key, Sequence sequence, const std::optional<BlockRef>& block,
                 const Error& fault);
    Result<void> recheck_faults(Fiber& fiber);
    // How many blocks should be fetched ahead of a read of this one.
    std::uint32_t take_window(BlockCache::Slot& slot, Sequence from, Sequence next) const;
    void read_ahead(Fiber& fiber, PartitionKey key, BlockRef ref, std::uint32_t window);

    Env& env_;
    const MetadataLog& metadata_;
    ColdOptions options_;
    ObjectIndex index_;
    BlockCache cache_;
    BlockFetcher fetcher_;
    FaultLog faults_;
    std::uint64_t hit_count_ = 0;
};

}  // namespace mortar
