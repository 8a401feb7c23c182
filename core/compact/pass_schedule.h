// When a partition is due for a pass, how far that may go, and when compaction has fallen behind in it.
#pragma once

#include "core/compact/compaction_parts.h"

namespace mortar {

struct CompactionBacklog {
    // A pass may take the records that end up to here.
    Sequence limit;
    bool is_due = false;
    bool is_at_deadline = false;  // of max.compaction.lag.ms
};

// oldest_at: when the first record that no pass has covered was appended; NEVER if that is unknown.
CompactionBacklog backlog_of(const CompactionParts& parts, const Topic& topic,
                             const CompactionSettings& settings, const Partition& partition,
                             MonoTime oldest_at = NEVER);
// The age that makes a pass due. It leaves time for the pass to start before max.compaction.lag.ms.
std::uint64_t deadline_age_ms(const CompactionOptions& options, const CompactionSettings& settings);
// Whether freeing so many bytes of tombstones pays for copying the compacted ones.
bool are_tombstones_worth_a_pass(const CompactionOptions& options,
                                 const CompactionSettings& settings, std::uint64_t tombstone_bytes,
                                 std::uint64_t compacted_bytes);
// The backlog that a pass could have taken some time ago, less what the partition's compacted bytes allow.
// is_growing: it gets mostly new keys, so a pass would free little.
std::uint64_t excess_backlog_bytes(const CompactionParts& parts, const Topic& topic,
                                   const CompactionSettings& settings, const Partition& partition,
                                   bool is_growing);

// Estimates, which take the sequences of a segment for equally large.
std::uint64_t dirty_bytes_of(const Topic& topic, const Partition& partition, Sequence through);
std::uint64_t clean_bytes_of(const CompactionParts& parts, const Topic& topic,
                             PartitionIndex index);

}  // namespace mortar
