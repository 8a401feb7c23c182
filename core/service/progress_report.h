// Gathers a partition's PartitionProgress on the leader.
#pragma once

#include "core/base/partition_progress.h"
#include "core/compact/compaction_status.h"
#include "core/partition/partition.h"
#include "core/service/group_directory.h"

namespace mortar {

PartitionProgress report_progress(const Topic& topic, const Partition& partition,
                                  const CompactionStatus& compactor, const GroupDirectory& groups);

}  // namespace mortar
