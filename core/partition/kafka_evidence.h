// KafkaEvidence is what the records of $kafka.offsets prove about other logs: how far they have reached, and how their
// transactions ended. It matters once a log has lost records. core/kafka/store/offset_replay.h feeds it, in the order of the records.
// Memory: about that of the decisions that it was fed.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "core/log/surviving_records.h"
#include "core/partition/transaction_index.h"

namespace mortar {

class Catalog;

struct KnownOutcome {
    bool is_commit = false;
    Sequence last = {};  // of a commit: the transaction's last message in the partition
};

class KafkaEvidence {
  public:
    // A producer in one generation.
    using Writer = std::pair<ProducerId, std::uint16_t>;
    using LastSequences = std::map<PartitionKey, Sequence>;

    // None of its transactions is decided yet.
    void on_writer_begun(Writer writer) { histories_[writer].begun_at = lost_count_; }
    // It has had its last decision.
    void on_writer_ended(Writer writer);
    void on_commit(Writer writer, LeaderEpoch leader_epoch, const LastSequences& partitions);
    void on_abort(Writer writer, LeaderEpoch leader_epoch);
    void on_lost_record() { ++lost_count_; }
    // A group continues after this sequence.
    void on_position(PartitionKey key, Sequence sequence);

    // The log has had this record, or a group would skip it. end_epoch: that of the last record that is left.
    Sequence reached(PartitionKey key, LeaderEpoch end_epoch) const;
    // Of the transaction that has the last batch of `open`, which was written in that epoch.
    std::optional<KnownOutcome> outcome_of(PartitionKey key, const OpenTransaction& open,
                                           LeaderEpoch batch_epoch) const;

  private:
    // The members that end in _at hold lost_count_ as of a record. If two are equal, no record between them is lost.
    struct Decision {
        bool is_commit = false;
        LeaderEpoch leader_epoch;
        std::uint64_t decided_at = 0;
        LastSequences partitions = {};
    };
    struct History {
        std::optional<std::uint64_t> begun_at;
        std::optional<std::uint64_t> ended_at;
        std::vector<Decision> decisions;
    };
    struct Committed {
        Sequence last;
        LeaderEpoch leader_epoch;
    };

    std::map<Writer, History> histories_;
    std::map<PartitionKey, Committed> committed_;
    LastSequences positions_;
    std::uint64_t lost_count_ = 0;
};

// It is given a reader of $kafka.offsets.
using ReadKafkaEvidence =
    std::function<Result<KafkaEvidence>(Fiber&, const Catalog&, const ReadSurvivors&)>;

}  // namespace mortar
