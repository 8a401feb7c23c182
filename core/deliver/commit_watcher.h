// commit_watcher: tells the owners of a partition, one for each group, when it may have new messages.
// Owns:      one fiber for each watched partition. An owner is borrowed from watch until unwatch.
// Suspends:  only its own fibers.
#pragma once

#include <map>

#include "core/deliver/group_partition.h"

namespace mortar {

class CommitWatcher {
  public:
    CommitWatcher(Group& fibers, PartitionTable& partitions)
        : fibers_(fibers), partitions_(partitions) {}

    void watch(PartitionKey key, MemberId member_id, PartitionOwner& owner);
    // Does nothing if the member does not watch the partition.
    void unwatch(PartitionKey key, MemberId member_id);

  private:
    void run(Fiber& fiber, PartitionKey key);

    Group& fibers_;
    PartitionTable& partitions_;
    std::map<PartitionKey, std::map<MemberId, PartitionOwner*>> watches_;
};

}  // namespace mortar
