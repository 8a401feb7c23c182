// Moves the start of one partition's log on this node, in a data directory that has a journal.
// Errors:   LOG_CLOSED if the log changed meanwhile, TIMED_OUT if its end is not committed soon, and those of PartitionLog::trim.
// Suspends: trim_log.
#pragma once

#include "core/partition/partition_table.h"

namespace mortar {

enum class TrimAt : std::uint8_t {
    SEGMENT,  // only whole segments go
    RECORD,   // the rest of a segment is copied
};

// Removes nothing after `through`, and nothing that is not known to be committed. Returns the size of the removed segments.
Result<std::uint64_t> trim_log(Fiber& fiber, const Clock& clock, PartitionTable& partitions,
                               PartitionKey key, Sequence through, TrimAt boundary);

}  // namespace mortar
