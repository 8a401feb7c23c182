// LogSurvey reads what is left of a log, and finds its holes and what must stand in for them (stand_ins.h).
// It reads the log a second time if a transaction is open at a hole, because later records may show how that went on.
// Errors:   those of SurvivingRecords, and of the reader that it is given.
// Suspends: what takes Fiber&.
// Memory:   the holes, and three copies of the log's producer windows.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "core/log/surviving_records.h"
#include "core/meta/catalog.h"
#include "core/partition/kafka_evidence.h"
#include "core/partition/lost_markers.h"
#include "core/partition/producer_window.h"

namespace mortar {

LogContent content_of(const Topic& topic);

// The transactions whose outcomes are guessed, by their first sequences. True if consumers will get the messages.
using GuessedOutcomes = std::map<Sequence, bool>;
// Such as "the outcome of the transaction that begins at sequence 7 is unknown, so it counts as aborted".
std::string describe_guess(Sequence first, bool is_commit);

class LogSurvey {
  public:
    // `own` must outlive all calls that take a Fiber&, and `evidence` the survey. The catalog has the partition.
    static Result<LogSurvey> begin(Fiber& fiber, const SurvivingRecords& own,
                                   const Catalog& catalog, PartitionKey key,
                                   const KafkaEvidence& evidence);
    // Takes all the records that `read` gives. It comes before extend_to.
    Result<void> read_all(Fiber& fiber, const ReadSurvivors& read);
    // The log is known to have reached this record, so whatever it lacks up to there is a hole.
    Result<void> extend_to(Fiber& fiber, LogEnd reached);

    // Ascending. None crosses the catalog's start, or the end of a pass of compaction.
    const std::vector<Hole>& holes() const { return holes_; }
    // The end of the last record or hole that the catalog hides completely.
    const LogEnd& start() const { return start_; }
    // Of the last record or hole.
    const LogEnd& end() const { return end_; }
    // Of the last record that can be read.
    const LogEnd& readable_end() const { return readable_end_; }
    std::uint64_t newest_unix_ms() const { return unix_ms_; }
    // As of the log with its stand-ins.
    const ProducerWindows& windows() const { return windows_; }
    // By producers.mqp and the start file.
    Sequence known_committed() const { return std::max(saved_.through, files_start_); }
    const GuessedOutcomes& guessed_outcomes() const { return guessed_; }
    // Of a transaction that is open, by the coordinator's records.
    std::optional<KnownOutcome> known_outcome(const OpenTransaction& open) const;
    // The readable sequences after start() that no consumer will get: markers, and the messages of aborted transactions.
    std::uint64_t invisible_count() const;
    // False if a hole is too small for the aborts that it needs, or holds chunks that the catalog does not describe.
    bool can_fill_holes() const { return can_fill_holes_; }

  private:
    // Of an open transaction.
    struct Batches {
        LeaderEpoch last_epoch;
        std::uint64_t message_count = 0;  // after hidden_
    };

    LogSurvey(const SurvivingRecords& own, PartitionKey key, const KafkaEvidence& evidence)
        : own_(&own), key_(key), evidence_(&evidence) {}
    Result<void> load_windows(Fiber& fiber);
    Result<void> read_once(Fiber& fiber, const ReadSurvivors& read);
    Result<void> add(Fiber& fiber, const Record& record);
    void count_transactional(const Record& record);
    void count_ending(ProducerId producer_id, bool is_commit);
    // next: the record after them, if there is one.
    Result<void> add_holes(Fiber& fiber, LogEnd through, const Record* next);
    Result<void> end_transactions(Fiber& fiber, Hole& hole);
    Interrupted look_up(const OpenTransaction& open, const Hole& hole) const;
    void look_up_saved(Interrupted& transaction, const Hole& hole) const;
    void describe_chunks(Hole& hole, const Record* next);
    void advance(LogEnd end);

    const SurvivingRecords* own_;
    PartitionKey key_;
    const KafkaEvidence* evidence_;
    LogContent content_ = LogContent::MESSAGES;
    Sequence hidden_;       // by the catalog
    Sequence files_start_;  // by the start file
    PartitionCompaction compaction_;
    ProducerWindows::Decoded saved_;

    std::vector<Hole> holes_;
    LogEnd start_;
    LogEnd end_;
    LogEnd readable_end_;
    std::uint64_t unix_ms_ = 0;
    std::uint64_t event_unix_ms_ = 0;
    ChunkHead last_chunk_;
    ProducerWindows windows_;
    bool is_first_reading_ = false;  // which feeds sequels_, and ends no transaction in a hole
    TransactionSequels sequels_;
    std::map<ProducerId, Batches> batches_;
    GuessedOutcomes guessed_;
    std::uint64_t invisible_count_ = 0;
    bool can_fill_holes_ = true;
};

}  // namespace mortar
