// Repairs the offsets topic of a single node, which has no peer to fetch from. Each record of that topic stands by itself, so the
// corrupt segment is rewritten with its intact records, and with one that has no effect in place of each of the others.
// A segment that is missing, ends early or has lost many records is left to the operator, who may still have the file.
// Errors:   DIVERGENT_COMMITTED for such a segment; those of Disk and Partition::repair.
// Suspends: salvage_offsets.
// Durable:  a crash leaves either the corrupt segment or the new one.
#pragma once

#include "core/partition/partition.h"

namespace mortar::kafka {

// Of one segment. No 4 KiB block touches more.
inline constexpr std::uint64_t SALVAGE_LOST_RECORDS_MAX = 70;

// The partition has a damaged_part. Returns the number of lost records.
Result<std::uint64_t> salvage_offsets(Fiber& fiber, Disk& disk, Journal& journal,
                                      Partition& partition);

}  // namespace mortar::kafka
