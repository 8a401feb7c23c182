// When a partition is due for a pass, and how far that may go.
#pragma once

#include "core/compact/compaction_parts.h"

namespace mortar {

struct CompactionBacklog {
    // A pass may take the records that end up to here.
    Sequence limit;
    bool is_due = false;
};

CompactionBacklog backlog_of(const CompactionParts& parts, const Topic& topic,
                             const CompactionSettings& settings, const Partition& partition);

// Estimates, which take the sequences of a segment for equally large.
std::uint64_t dirty_bytes_of(const Topic& topic, const Partition& partition, Sequence through);
std::uint64_t clean_bytes_of(const CompactionParts& parts, const Topic& topic,
                             PartitionIndex index);

}  // namespace mortar
