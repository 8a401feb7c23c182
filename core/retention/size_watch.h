// SizeWatch finds the topics whose size limit this node does not keep, whatever the cause: a hold, a leader that cannot decide, a
// failing trim or large producer windows. Only messages that are GRACE old count, so a high rate alone does not exceed a limit.
// Nor does the oldest batch of a partition, which cannot be divided.
// Suspends: check, to load an index.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/meta/catalog.h"
#include "core/partition/partition_table.h"

namespace mortar {

class SizeWatch {
  public:
    static constexpr Duration GRACE = seconds(10);

    SizeWatch(Env& env, PartitionTable& partitions) : env_(env), partitions_(partitions) {}

    // All of the topic's partitions exist. windows_bytes: in their start files. Returns when to check it again, or NEVER.
    MonoTime check(Fiber& fiber, const Topic& topic, std::uint64_t windows_bytes);
    void forget(TopicId topic_id);
    std::size_t exceeded_count() const { return exceeded_.size(); }

  private:
    // Of the topic's logs and its companion's.
    using Ends = std::vector<std::pair<PartitionKey, Sequence>>;
    struct Sample {
        MonoTime due;
        Ends ends;
    };

    // topic: a copy, because the catalog may change meanwhile.
    void review(Fiber& fiber, const Topic& topic, std::uint64_t message_bytes,
                std::uint64_t windows_bytes);
    Result<std::uint64_t> indivisible_bytes(Fiber& fiber, const Topic& topic) const;
    Ends ends_of(const Topic& topic) const;
    std::uint64_t bytes_through(const Topic& topic, const Ends& ends) const;

    Env& env_;
    PartitionTable& partitions_;
    std::map<TopicId, Sample> samples_;  // of topics that were too large at their last check
    std::set<TopicId> exceeded_;
};

}  // namespace mortar
