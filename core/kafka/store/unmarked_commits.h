// After a forced election or a salvage, a partition can lack the marker of a transaction that the coordinator has committed and
// forgotten. Without this search it would be aborted there as an orphan, and stay visible in its other partitions.
// Errors:   QUORUM_LOST if a partition cannot be read.
// Suspends: find_unmarked_commits.
#pragma once

#include <vector>

#include "core/kafka/store/offset_replay.h"
#include "core/partition/partition_table.h"

namespace mortar::kafka {

struct UnmarkedCommit {
    PartitionKey key;
    OpenTransaction open;
};

// It leaves out the commits that the coordinator is still carrying out.
// doubts: where to name the open transactions whose outcomes are unknown, or null.
Result<std::vector<UnmarkedCommit>> find_unmarked_commits(Fiber& fiber, PartitionTable& partitions,
                                                          const OffsetReplay& replay, Log* doubts);

}  // namespace mortar::kafka
