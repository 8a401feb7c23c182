// LogAppender adds records to the end of a log and follows each one until it is synced in its segment. A record is first
// appended (in memory), then durable (in the journal or its segment), then stored (in its segment).
// Owns:      the tail cache. It is the only part that appends to the writer.
// Errors:    as PartitionLog::append and append_bytes; LOG_CLOSED and CANCELLED where it suspends.
// Suspends:  what takes Fiber&.
// Invariant: stored() <= durable() <= last(), once the journal's records are replayed. Only a truncation lowers them.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "core/log/journal_link.h"
#include "core/log/log_status.h"
#include "core/log/segment_roller.h"
#include "core/log/tail_cache.h"

namespace mortar {

// What the writer has synced since it last reported.
struct WrittenRecords {
    std::uint64_t size_bytes = 0;
    std::vector<LogPosition> full_segments;  // the ends of segments that take no more records
};

class LogAppender {
  public:
    // end: as recovery found it.
    LogAppender(const LogStatus& status, SegmentRoller& roller, LogWriter& writer,
                JournalLink& link, const LogPosition& end, const LogOptions& options,
                std::shared_ptr<TailBudget> tail_budget);

    const LogEnd& last() const { return last_; }
    Sequence durable() const { return link_.durable().last; }
    const LogPosition& stored() const { return stored_; }
    // As PartitionLog::end.
    LogEnd claimed_end() const { return status_.claimed_end().value_or(last_); }
    const KnownSynced& known_synced() const { return known_synced_; }
    const TailCache& cache() const { return cache_; }
    const JournalLink& link() const { return link_; }

    Result<Sequence> append(const Record& record);
    Result<void> append_bytes(ByteSpan records,
                              const std::function<void(const Record&)>& on_record);

    // Call when the writer has synced a batch or failed.
    WrittenRecords collect_stored();
    // Wakes the fibers in wait_for_progress.
    void notify_progress() { progress_.notify_all(); }
    // Until durable() or stored() may have changed, or the log has failed.
    Result<void> wait_for_progress(Fiber& fiber) { return progress_.wait(fiber); }
    // The same, after starting to write all appended records to their segment.
    Result<void> wait_for_write_back(Fiber& fiber);
    // Until all that is appended now is stored.
    Result<void> flush(Fiber& fiber) { return writer_.flush(fiber); }

    // The three steps of a truncation. The first stores everything and takes the file from the writer.
    Result<void> release_file(Fiber& fiber);
    // Wherever the truncation stops from now on, no more than this need be on disk.
    void expect_truncation(const LogEnd& kept);
    // layout: of the empty segment that ends the log.
    void on_truncated(const LogPosition& kept, const Layout& layout);

    void on_split(const SplitSegment& split);
    void on_trimmed(Sequence through, std::size_t segments_left);

    // The log is about to close, and leaves to the journal what is durable there.
    void skip_write_back();
    bool skips_write_back() const { return write_back_ == WriteBack::SKIPPED; }
    Result<void> close(Fiber& fiber);

  private:
    enum class WriteBack : std::uint8_t { COMPLETE, SKIPPED };
    struct Unstored {
        LogPosition end;
        std::uint64_t mark = 0;
        std::size_t size_bytes = 0;
    };

    // Room in the writer's buffer for the next record, to be filled before the caller suspends.
    Result<MutableByteSpan> space_for(const Record& record);
    // The records, if they are whole and continue this log.
    Result<std::vector<Record>> parse_next(ByteSpan records) const;
    void set_stored(const LogPosition& end);

    const LogStatus& status_;
    SegmentRoller& roller_;
    LogWriter& writer_;
    JournalLink& link_;
    TailCache cache_;
    LogEnd last_;
    LogPosition stored_;
    KnownSynced known_synced_;
    std::deque<Unstored> unstored_;
    WriteBack write_back_ = WriteBack::COMPLETE;
    Event progress_;
};

}  // namespace mortar
