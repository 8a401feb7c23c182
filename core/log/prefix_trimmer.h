// PrefixTrimmer removes the oldest records of a log. It writes the start file (log_start.h) and then removes whole segments;
// a start inside a segment first splits that (segment_split.h). It also measures what a trim would free.
// Errors:   as the functions of PartitionLog with the same names.
// Suspends: what takes Fiber&. The caller of trim has locked the mutex of the segments. Appends and reads go on meanwhile.
// Durable:  the new start, before any segment is removed.
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "core/log/checkpointer.h"
#include "core/log/log_reader.h"

namespace mortar {

class PrefixTrimmer {
  public:
    PrefixTrimmer(Env& env, LogStatus& status, SegmentList& segments, SegmentRoller& roller,
                  LogAppender& appender, LogReader& reader, Checkpointer& checkpointer)
        : env_(env),
          status_(status),
          segments_(segments),
          roller_(roller),
          appender_(appender),
          reader_(reader),
          checkpointer_(checkpointer) {}

    Sequence plan_trim(Sequence through);
    Sequence plan_split(Sequence through);
    Result<void> trim(Fiber& fiber, Sequence through, ByteVector state);

    Result<std::uint64_t> bytes_through(Fiber& fiber, Sequence through);
    Result<std::vector<SegmentExtent>> pieces(Fiber& fiber, std::uint64_t piece_bytes);

  private:
    Result<void> trim_at_boundary(Fiber& fiber, Sequence through, ByteVector state);
    Result<void> trim_inside_segment(Fiber& fiber, Sequence through, ByteVector state);
    Error changed_error() const;
    Result<void> measure(Fiber& fiber, const std::shared_ptr<Segment>& segment,
                         std::uint64_t truncation_count, SegmentExtent& extent);

    Env& env_;
    LogStatus& status_;
    SegmentList& segments_;
    SegmentRoller& roller_;
    LogAppender& appender_;
    LogReader& reader_;
    Checkpointer& checkpointer_;
    std::set<Sequence> unmeasured_;  // segments whose size may reach past their last record
    std::optional<std::uint64_t> listed_at_;  // the truncation count when those were listed
};

}  // namespace mortar
