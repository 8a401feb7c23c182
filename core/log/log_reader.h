// LogReader reads a log's records, from memory or the segments, while the log is appended to, trimmed and truncated.
// It tells what those do to a file from corruption, which it reports to LogStatus.
// Errors:   as the functions of PartitionLog with the same names.
// Suspends: what takes Fiber&. It does not lock the log, so it looks at the segment list again after each suspension.
#pragma once

#include <memory>

#include "core/fiber/mutex.h"
#include "core/fiber/quota.h"
#include "core/log/log_appender.h"
#include "core/log/log_start.h"

namespace mortar {

class LogReader {
  public:
    // disk_reads: see SharedLogMemory.
    LogReader(LogStatus& status, SegmentList& segments, LogAppender& appender,
              std::shared_ptr<Quota> disk_reads)
        : status_(status),
          segments_(segments),
          appender_(appender),
          disk_reads_(std::move(disk_reads)) {}

    Result<RecordBatch> read(Fiber& fiber, Sequence from, Sequence through,
                             std::uint64_t max_bytes);
    Result<RecordBytes> read_bytes(Fiber& fiber, Sequence from, Sequence through,
                                   std::uint64_t max_bytes);
    Result<LeaderEpoch> epoch_at(Fiber& fiber, Sequence sequence);
    // Of the record that covers the sequence.
    Result<LogEnd> record_end(Fiber& fiber, Sequence sequence);
    Result<LogStart> read_start(Fiber& fiber);
    Result<Scrubbed> scrub(Fiber& fiber, Sequence from, std::uint64_t max_bytes);

  private:
    template <class Batch, class ReadCached>
    Result<Batch> read_as(Fiber& fiber, Sequence from, Sequence through, std::uint64_t max_bytes,
                          const ReadCached& read_cached,
                          Result<Batch> (Segment::*stored)(Fiber&, const SegmentRead&));
    template <class Batch>
    Result<Batch> read_unstored(Sequence from, Sequence through, std::uint64_t max_bytes);
    bool is_readable(Fiber& fiber, Sequence sequence);
    void reopen_if_readable(Fiber& fiber, Sequence corrupt_from);
    Result<void> scrub_head(Fiber& fiber, Segment& segment);
    // A read of the segment failed, and no truncation explains it. Returns the error for the caller.
    Error on_read_failed(const Segment& segment, const Error& error);
    void mark_corrupt(Sequence sequence, const Error& found);
    Error trimmed_error(Sequence from) const;
    Error truncated_error(Sequence from) const;

    LogStatus& status_;
    SegmentList& segments_;
    LogAppender& appender_;
    std::shared_ptr<Quota> disk_reads_;
    // Only its holder waits for disk_reads_, so logs take turns however many readers each has.
    Mutex disk_queue_;
    bool was_read_again_ = false;  // the first corrupt record, in vain
};

}  // namespace mortar
