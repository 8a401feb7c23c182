// LogTrimmer makes this node's files follow the trims in the catalog. The leader decides what goes (deliver/retention.h); each
// node then removes the segments that hold nothing else.
#pragma once

#include <map>
#include <set>

#include "core/meta/metadata_log.h"
#include "core/partition/partition.h"

namespace mortar {

class LogTrimmer {
  public:
    // interval: between the leader's decisions.
    LogTrimmer(Env& env, const MetadataLog& metadata, PartitionTable& partitions, Duration interval)
        : env_(env), metadata_(metadata), partitions_(partitions), interval_(interval) {}

    // Until it is cancelled.
    void run(Fiber& fiber);

  private:
    void limit_segments(const Topic& topic);
    Result<void> trim_all(Fiber& fiber);
    Result<void> trim(Fiber& fiber, PartitionKey key, Sequence through);

    Env& env_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    Duration interval_;
    std::set<TopicId> limited_;                // topics with smaller segments
    std::map<PartitionKey, MonoTime> paused_;  // until then
};

}  // namespace mortar
