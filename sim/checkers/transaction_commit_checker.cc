// 92: when a commit is acknowledged, a majority has synced its marker in each of its partitions, and with that its records.
// Every later Fetch can read those markers. Checker 73 covers the transaction's offsets.
#include <algorithm>

#include "sim/checkers/synced_copies.h"
#include "sim/checkers/transaction_checkers.h"

namespace mortar::sim {
namespace {

class CommitsDurable final : public KafkaChecker {
  public:
    CommitsDurable(const WorldView& world, Violations& violations)
        : KafkaChecker(DURABLE_COMMITS_CHECKER, violations), world_(world), logs_(world.durable) {}

    void on_transaction_ended(KafkaTicks ticks, const KafkaTransaction& transaction,
                              bool commits) override {
        if (!commits) return;
        std::map<PartitionKey, std::int64_t> ends;
        for (const KafkaTransaction::Write& write : transaction.writes)
            ends[write.log] = std::max(ends[write.log], write.end);
        for (const auto& [log, end] : ends) {
            if (!deleted_.contains(log.topic_id) || !world_.may_be_deleted(log.topic_id))
                judge_synced(ticks, transaction.producer.id, log, end);
        }
    }

    // A deposed leader that still believes in its lease shows an older state.
    void on_fetched(KafkaTicks ticks, const KafkaFetched& fetched) override {
        const auto& markers = acknowledged_markers_[fetched.log];
        const auto later = markers.upper_bound(ticks.asked);
        if (later == markers.begin() || !world_.clocks_keep_margin) return;
        const std::int64_t marker = std::prev(later)->second;
        judge(fetched.high_watermark > marker, "a commit is acknowledged only when it is readable",
              [&] { return seen_at_offset(fetched.log, marker, "is its marker, and is not"); });
    }

    void on_topic_delete_sent(TopicId topic_id) override { deleted_.insert(topic_id); }
    void on_broker_down() override { logs_.doubt_all(); }
    void on_disk_replaced(std::size_t) override { logs_.doubt_all(); }
    void on_log_rewritten(std::size_t broker, PartitionKey key) override {
        logs_.doubt(broker, key);
    }

  private:
    void judge_synced(KafkaTicks ticks, std::int64_t producer_id, PartitionKey log,
                      std::int64_t end) {
        auto marker = find_synced_marker(producer_id, log, end, DurableLogs::Read::ON);
        if (!marker)
            marker = find_synced_marker(producer_id, log, end, DurableLogs::Read::FROM_START);
        judge(marker.has_value(),
              "a commit is acknowledged only when a majority has synced its markers",
              [&] { return seen_at_offset(log, end - 1, "is followed by none"); });
        if (marker) acknowledged_markers_[log][ticks.answered] = *marker;
    }

    std::optional<std::int64_t> find_synced_marker(std::int64_t producer_id, PartitionKey log,
                                                   std::int64_t offset, DurableLogs::Read read) {
        const auto sequence = [&offset] {
            return Sequence(static_cast<std::uint64_t>(offset) + 1);
        };
        const auto is_anywhere = [&] {
            for (std::size_t broker = 0; broker < world_.durable.size(); ++broker) {
                if (synced_.has_synced(broker, log, sequence(), read)) return true;
            }
            return false;
        };
        const auto is_marker = [producer_id](const SeenRecord& record) {
            return record.marker == SeenMarker::COMMIT &&
                   std::cmp_equal(record.producer_id, producer_id);
        };
        for (; !synced_.is_on_majority(log, sequence(), read, is_marker); ++offset) {
            if (!is_anywhere()) return std::nullopt;
        }
        return offset;
    }

    const WorldView& world_;
    DurableLogs logs_;
    SyncedCopies synced_{world_, logs_};
    // Offsets, by the tick of the acknowledgement.
    std::map<PartitionKey, std::map<std::uint64_t, std::int64_t>> acknowledged_markers_;
    std::set<TopicId> deleted_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_durable_commit_checker(const WorldView& world,
                                                          Violations& violations) {
    return std::make_unique<CommitsDurable>(world, violations);
}

}  // namespace mortar::sim
