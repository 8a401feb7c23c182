// LogHistory tells the checkers what the committed logs have held, and which of it a reader must still get.
// It reads the brokers' disks and the records that trims have taken from them. It asks no index of a broker.
#pragma once

#include "sim/base/checker.h"

namespace mortar::sim {

class LogHistory {
  public:
    // logs: checker 1 keeps them up to date.
    LogHistory(const WorldView& world, const TrimmedRecords& trimmed,
               std::shared_ptr<DurableLogs> logs)
        : world_(world), trimmed_(trimmed), logs_(std::move(logs)) {}

    // The message or gap at a committed sequence. Beyond the commit position, it may be any replica's.
    std::optional<SeenRecord> find(PartitionKey log, std::uint64_t sequence);
    // COMMIT for a message outside any transaction, and NONE while its transaction is open.
    SeenMarker outcome_of(PartitionKey log, const SeenRecord& message);
    void note_compacted_away(PartitionKey log, std::uint64_t sequence) {
        compacted_away_[log].insert(sequence);
    }

    // As WorldView describes them.
    std::optional<Sequence> first_message(PartitionKey log, Sequence first, Sequence last,
                                          ReadIsolation isolation);
    std::optional<Sequence> first_unstable(PartitionKey log, Sequence through);
    std::optional<std::uint64_t> kafka_bytes_after(PartitionKey log, Sequence after);

  private:
    struct Transactions {
        std::uint64_t read_through = 0;
        std::map<std::uint64_t, std::uint64_t> open;     // first sequences, by producer
        std::map<std::uint64_t, std::uint64_t> markers;  // by first sequence; UINT64_MAX if open
    };

    const SeenRecord* find_on_majority(PartitionKey log, Sequence sequence);
    std::optional<SeenRecord> find_on_newest_replica(PartitionKey log, Sequence sequence);

    const WorldView& world_;
    const TrimmedRecords& trimmed_;
    std::shared_ptr<DurableLogs> logs_;
    std::map<PartitionKey, std::set<std::uint64_t>> compacted_away_;
    std::map<PartitionKey, Transactions> transactions_;
};

}  // namespace mortar::sim
