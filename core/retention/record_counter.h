// RecordCounter measures the pieces of a log by their records, for retention.bytes, which counts no padding. A partition tallies
// what is appended to it. What it held when it was opened is read here, from the newest segment back, and a little in each round.
// Errors:    CANCELLED. Records that cannot be read are tried again.
// Suspends:  recount.
// Invariant: records that were not counted yet take no space, so that nothing is removed because of them.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "core/partition/partition_table.h"

namespace mortar {

class RecordCounter {
  public:
    explicit RecordCounter(PartitionTable& partitions) : partitions_(partitions) {}

    void begin_round();
    // Before the logs of a topic and of its companion are counted. may_read: their files exceed the limit.
    void begin_topic(TopicId topic_id, bool may_read);
    // Replaces the sizes of a log's pieces, which begin after start_after. From each piece on, their sum is then at most
    // what the records up to `through` take.
    Result<void> recount(Fiber& fiber, PartitionKey key, Sequence start_after, Sequence through,
                         std::vector<SegmentExtent>& pieces);

    // Whether the topic's last visit has left records to read.
    bool is_unfinished(TopicId topic_id) const { return unfinished_.contains(topic_id); }
    void forget(TopicId topic_id);

  private:
    // Of one segment, up to where the partition's tally begins.
    struct Reading {
        std::weak_ptr<PartitionLog> log;
        Sequence through;
        RecordTally tally;

        bool fits(const Partition& partition) const;
    };

    // False if some records are left.
    Result<bool> read_back(Fiber& fiber, PartitionKey key);

    PartitionTable& partitions_;
    TopicId topic_id_;  // that is being visited
    bool may_read_ = false;
    std::uint64_t round_bytes_ = 0;  // what may still be read
    std::uint64_t topic_bytes_ = 0;
    std::set<TopicId> unfinished_;
    std::map<TopicId, std::map<PartitionKey, Reading>> readings_;  // by the topic with the limit
};

}  // namespace mortar
