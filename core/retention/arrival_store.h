// ArrivalStore carries the ages of this node's records across restarts, so that an age limit that is set later applies to them at
// once. Only the time during which the node ran is counted. The file is a hint: without it, records count as being as old as the
// process. Its fiber also loads and saves the CountStore.
#pragma once

#include <vector>

#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/replica/promise.h"
#include "core/retention/count_store.h"

namespace mortar {

class ArrivalStore {
  public:
    // interval: between the leader's retention decisions.
    ArrivalStore(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                 const PromiseStore& promises, Duration interval);

    // Loads the file, and then saves it from time to time until it is cancelled.
    void run(Fiber& fiber);

  private:
    Result<void> load(Fiber& fiber);
    void restore(Fiber& fiber, PartitionKey key, LogEnd saved_end,
                 const std::vector<Arrivals::Mark>& marks);
    // Returns the size of the file.
    Result<std::size_t> save(Fiber& fiber);

    Env& env_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    const PromiseStore& promises_;
    CountStore counts_{env_, metadata_, partitions_, promises_};
    Duration interval_;
    MonoTime started_at_;
};

}  // namespace mortar
