// Finds the records that a topic's limits remove once it is promoted, and the groups that have not read them. Kafka may still hold
// such records, because it removes only whole segments.
// Units:  a list of starts has the first offset that stays in each partition.
// Errors: those of Source, Target and the RecordProbe.
#pragma once

#include "tools/programs/migrate/group_plan.h"

namespace mortar::migrate {

// retention.ms or retention.bytes. Nothing if it does not limit the topic.
std::optional<std::uint64_t> limit_of(const SourceTopic& topic, const char* setting);

// For each partition, the offset before which all records are known to be so old. 0 if there is none.
class AgeSearch {
  public:
    // Both are borrowed.
    AgeSearch(Source& source, const SourceTopic& topic) : source_(source), topic_(topic) {}
    Result<std::vector<std::uint64_t>> ends_older_than(std::uint64_t age_ms);

  private:
    Source& source_;
    const SourceTopic& topic_;
    std::uint64_t now_unix_ms_ = now_unix_ms();
    std::vector<std::uint64_t> first_timed_;  // empty until needed
};

// The starts that retention.bytes leaves if all the topic's offsets take equal parts of these bytes.
std::vector<std::uint64_t> estimate_starts(const SourceTopic& topic, std::uint64_t stored_bytes);
// As the leader computes them for a mirror.
Result<std::vector<std::uint64_t>> preview_starts(Target& target, const TopicPair& topic);
// Raises them past the records whose timestamps are beyond retention.ms.
Result<void> raise_past_expired(Source& source, const SourceTopic& topic,
                                std::vector<std::uint64_t>& starts);

// Whether a partition has a record from that offset up to that end. Aborted transactions and markers are none.
using RecordProbe =
    std::function<Result<bool>(std::uint16_t partition, std::uint64_t offset, std::uint64_t end)>;

Result<void> find_unread(const SourceTopic& topic, const std::vector<std::uint64_t>& starts,
                         const std::vector<GroupPlan>& groups, const RecordProbe& has_record,
                         Findings& findings);

}  // namespace mortar::migrate
