// CountStore carries two things across restarts that a log tells only when it is read: the bytes of its records, for retention.bytes,
// and the jumps that have left it. The file is a hint: without it, records are counted again, and those jumps count as messages.
// Errors:   those of Disk; DAMAGED.
// Suspends: load, save.
#pragma once

#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/replica/promise.h"

namespace mortar {

class CountStore {
  public:
    CountStore(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
               const PromiseStore& promises)
        : env_(env), metadata_(metadata), partitions_(partitions), promises_(promises) {}

    Result<void> load(Fiber& fiber);
    // Returns the size of the file, or 0 if there is nothing to save.
    Result<std::size_t> save(Fiber& fiber);

  private:
    void restore_tally(Fiber& fiber, PartitionKey key, RecordTally tally, LeaderEpoch last_epoch);
    void write_entry(ByteWriter& writer, PartitionKey key);

    Env& env_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    const PromiseStore& promises_;
};

}  // namespace mortar
