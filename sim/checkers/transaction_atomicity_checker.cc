// 90: a transaction has one outcome, in all of its partitions, in the response to EndTxn and in every backup. It commits only if
// its producer has asked for that.
#include "core/base/assert.h"
#include "sim/checkers/transaction_checkers.h"
#include "sim/checkers/transaction_outcomes.h"

namespace mortar::sim {
namespace {

class TransactionsAtomic final : public KafkaChecker {
  public:
    using Write = KafkaTransaction::Write;

    TransactionsAtomic(const WorldView& world, Violations& violations)
        : KafkaChecker(ATOMIC_TRANSACTIONS_CHECKER, violations), world_(world) {}

    void on_transaction_write(KafkaTicks, const KafkaTransaction& transaction,
                              const Write& write) override {
        if (transaction.writes.size() == 1) transactions_.push_back(&transaction);
        logs_[write.log].writers[write.first] = &transaction;
    }

    void on_transaction_ended(KafkaTicks, const KafkaTransaction& transaction,
                              bool commits) override {
        if (transaction.writes.empty()) return;
        const Write& write = transaction.writes.front();
        note_outcome(transaction, commits ? SeenMarker::COMMIT : SeenMarker::ABORT, write.log,
                     write.first);
    }

    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& records,
                     const std::vector<SeenRecord>&) override {
        if (!logs_.contains(key) || is_deleted(key)) return;
        WrittenLog& log = logs_[key];
        log.outcomes = TransactionOutcomes(records);
        for (const auto& [offset, transaction] : log.writers) {
            const TransactionOutcomes::Outcome* outcome = log.outcomes.find(offset);
            expect(outcome != nullptr, "a transaction's records are stored as such", key, offset,
                   "is not");
            if (outcome != nullptr && outcome->marker != SeenMarker::NONE)
                note_outcome(*transaction, outcome->marker, key, offset);
        }
        // This also covers batches that were never acknowledged.
        for (const TransactionOutcomes::Outcome& outcome : log.outcomes.all())
            expect(outcome.marker != SeenMarker::COMMIT || outcome.producer_epochs.size() == 1,
                   "a commit includes no record of another producer epoch", key,
                   outcome.first_offset, "is committed with one");
    }

    void on_backup(const KafkaBackup& backup) override { backups_.push_back(backup); }

    // The offsets of all markers are known now.
    void on_end(const std::map<PartitionKey, Sequence>&, const std::vector<std::string>&) override {
        for (const KafkaBackup& backup : backups_) {
            for (const KafkaTransaction* transaction : transactions_)
                judge_in_backup(backup, *transaction);
        }
    }

    void on_topic_delete_sent(TopicId topic_id) override { deleted_.insert(topic_id); }

  private:
    struct WrittenLog {
        std::map<std::int64_t, const KafkaTransaction*> writers;  // by base offset
        TransactionOutcomes outcomes;                             // in the last view
    };

    void note_outcome(const KafkaTransaction& transaction, SeenMarker outcome, PartitionKey log,
                      std::int64_t offset) {
        expect(outcomes_.try_emplace(&transaction, outcome).first->second == outcome,
               "a transaction has one outcome", log, offset,
               "is in one that is both committed and aborted");
        expect(outcome == SeenMarker::ABORT || transaction.is_commit_sent,
               "a transaction commits only when its producer asks", log, offset, "is committed");
    }

    void judge_in_backup(const KafkaBackup& backup, const KafkaTransaction& transaction) {
        std::optional<bool> is_first_restored;
        for (const Write& write : transaction.writes) {
            if (is_deleted(write.log)) continue;
            const bool is_restored = commits_after_restore(backup, write);
            if (!is_first_restored) is_first_restored = is_restored;
            expect(is_first_restored == is_restored && (!is_restored || transaction.is_commit_sent),
                   "a backup holds a transaction whole or not at all", write.log, write.first,
                   is_restored ? "would be committed alone" : "would be missing");
        }
    }

    bool commits_after_restore(const KafkaBackup& backup, const Write& write) {
        const auto end = backup.end_offsets.find(write.log);
        const TransactionOutcomes::Outcome* outcome = logs_[write.log].outcomes.find(write.first);
        if (outcome == nullptr || end == backup.end_offsets.end() || end->second < write.end)
            return false;
        if (outcome->marker_offset < end->second) return outcome->marker == SeenMarker::COMMIT;
        const bool is_decided = backup.decided.contains({write.log, outcome->last_offset});
        MORTAR_SOMETIMES(is_decided,
                         "transaction checker: a backup has a decision without its marker");
        return is_decided;
    }

    bool is_deleted(PartitionKey log) const {
        return deleted_.contains(log.topic_id) && world_.may_be_deleted(log.topic_id);
    }
    void expect(bool holds, const char* promise, PartitionKey log, std::int64_t offset,
                const char* otherwise) {
        judge(holds, promise, [&] { return seen_at_offset(log, offset, otherwise); });
    }

    const WorldView& world_;
    std::vector<const KafkaTransaction*> transactions_;
    std::map<const KafkaTransaction*, SeenMarker> outcomes_;  // never iterated
    std::map<PartitionKey, WrittenLog> logs_;
    std::vector<KafkaBackup> backups_;
    std::set<TopicId> deleted_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_atomicity_checker(const WorldView& world,
                                                     Violations& violations) {
    return std::make_unique<TransactionsAtomic>(world, violations);
}

}  // namespace mortar::sim
