// What a repair needs to know of a corrupt log: which records to fetch again, and which leader epochs the readable ones have.
#pragma once

#include <vector>

#include "core/log/log_appender.h"

namespace mortar {

// The range of the segment that holds the first corrupt record. last: as far as the log claims to reach.
DamagedPart find_corrupt_part(const SegmentList& segments, Sequence corrupt_from, Sequence last);

// Of the records that can be read from `first` on, which begins a segment. Errors: LOG_CLOSED and those of Disk.
Result<std::vector<EpochRun>> read_epoch_runs(Fiber& fiber, const SegmentList& segments,
                                              LogAppender& appender, Sequence first);

}  // namespace mortar
