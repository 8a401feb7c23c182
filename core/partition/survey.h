// LogSurvey reads what is left of a log once, and finds its holes and what must stand in for them (stand_ins.h).
// A lost marker would join a transaction to its producer's next one, and could make aborted messages visible. So a hole that may
// have held one ends the transaction: as producers.mqp remembers it, and otherwise with an abort.
// Errors:   those of SurvivingRecords, and of the reader that it is given.
// Suspends: what takes Fiber&.
// Memory:   the holes, and two copies of the log's producer windows.
#pragma once

#include <optional>
#include <vector>

#include "core/log/surviving_records.h"
#include "core/meta/catalog.h"
#include "core/partition/producer_window.h"
#include "core/partition/stand_ins.h"

namespace mortar {

LogContent content_of(const Topic& topic);

class LogSurvey {
  public:
    // `own` must outlive all calls that take a Fiber&. The catalog has the partition.
    static Result<LogSurvey> begin(Fiber& fiber, const SurvivingRecords& own,
                                   const Catalog& catalog, PartitionKey key);
    // Takes all the records that `read` gives.
    Result<void> read_all(Fiber& fiber, const ReadSurvivors& read);
    // The log is known to have reached this record, so whatever it lacks up to there is a hole.
    Result<void> extend_to(Fiber& fiber, LogEnd reached);

    // Ascending. None crosses the catalog's start, or the end of a pass of compaction.
    const std::vector<Hole>& holes() const { return holes_; }
    // The end of the last record or hole that the catalog hides completely.
    const LogEnd& start() const { return start_; }
    // Of the last record or hole.
    const LogEnd& end() const { return end_; }
    std::uint64_t newest_unix_ms() const { return unix_ms_; }
    // As of the log with its stand-ins.
    const ProducerWindows& windows() const { return windows_; }
    // By producers.mqp and the start file.
    Sequence known_committed() const { return std::max(saved_.through, files_start_); }
    // The first sequences of the transactions that a hole has aborted, although they may have been committed.
    const std::vector<Sequence>& doubtful_transactions() const { return doubtful_; }
    // False if a hole is too small for the aborts that it needs, or holds chunks that the catalog does not describe.
    bool can_fill_holes() const { return can_fill_holes_; }

  private:
    explicit LogSurvey(const SurvivingRecords& own) : own_(&own) {}
    Result<void> load_windows(Fiber& fiber);
    Result<void> add(Fiber& fiber, const Record& record);
    // next: the record after them, if there is one.
    Result<void> add_holes(Fiber& fiber, LogEnd through, const Record* next);
    Result<void> end_transactions(Fiber& fiber, Hole& hole);
    std::optional<bool> saved_outcome(const OpenTransaction& open, const Hole& hole) const;
    void describe_chunks(Hole& hole, const Record* next);
    void advance(LogEnd end);

    const SurvivingRecords* own_;
    LogContent content_ = LogContent::MESSAGES;
    Sequence hidden_;       // by the catalog
    Sequence files_start_;  // by the start file
    PartitionCompaction compaction_;
    ProducerWindows::Decoded saved_;

    std::vector<Hole> holes_;
    LogEnd start_;
    LogEnd end_;
    std::uint64_t unix_ms_ = 0;
    std::uint64_t event_unix_ms_ = 0;
    ChunkHead last_chunk_;
    ProducerWindows windows_;
    std::vector<Sequence> doubtful_;
    bool can_fill_holes_ = true;
};

}  // namespace mortar
