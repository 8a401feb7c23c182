// TailTruncator removes the records at the end of a log. First it takes the checkpoint back. Then an empty segment replaces the
// last one, and takes the names of those before it in turn, until it has the name of the first removed record. So an empty
// segment ends the log at every moment, and records that an earlier truncation removed never come back.
// Errors:   as PartitionLog::cut.
// Suspends: truncate. The caller has locked the log's file mutex.
// Durable:  the new end, once truncate returned OK.
#pragma once

#include "core/log/checkpointer.h"

namespace mortar {

class TailTruncator {
  public:
    TailTruncator(LogStatus& status, SegmentList& segments, SegmentRoller& roller,
                  LogAppender& appender, JournalLink& link, Checkpointer& checkpointer)
        : status_(status),
          segments_(segments),
          roller_(roller),
          appender_(appender),
          link_(link),
          checkpointer_(checkpointer) {}

    Result<void> truncate(Fiber& fiber, Sequence keep_through);

  private:
    Result<LogPosition> locate(Fiber& fiber, Sequence sequence);
    Result<void> locate_and_truncate(Fiber& fiber, Sequence keep_through);
    Result<void> truncate_files(Fiber& fiber, const LogPosition& kept);
    Result<void> replace_segments(Fiber& fiber, Sequence first_removed, const Layout& layout);

    LogStatus& status_;
    SegmentList& segments_;
    SegmentRoller& roller_;
    LogAppender& appender_;
    JournalLink& link_;
    Checkpointer& checkpointer_;
};

}  // namespace mortar
