#include "core/kafka/store/unmarked_commits.h"

namespace mortar::kafka {
namespace {

std::vector<UnmarkedCommit> list_open_transactions(PartitionTable& partitions) {
    std::vector<UnmarkedCommit> all;
    for (const PartitionKey key : partitions.keys()) {
        const Partition* partition = partitions.find(key);
        if (partition == nullptr || partition->is_closed() || partition->is_quarantined()) continue;
        for (const auto& [first, open] : partition->transactions().open())
            all.push_back({key, open});
    }
    return all;
}

bool is_being_committed(const TransactionTable& table, const UnmarkedCommit& commit,
                        Sequence last) {
    const auto id = table.id_of(static_cast<std::int64_t>(commit.open.producer_id.value));
    const Transaction* transaction = id ? table.find(*id) : nullptr;
    if (transaction == nullptr || transaction->state != Transaction::State::COMMITTING)
        return false;
    const auto found = transaction->participants.partitions.find(commit.key);
    return found != transaction->participants.partitions.end() && found->second == last;
}

Result<LeaderEpoch> epoch_of_last_batch(Fiber& fiber, PartitionTable& partitions,
                                        const UnmarkedCommit& commit) {
    Partition* partition = partitions.find(commit.key);
    if (partition == nullptr || partition->is_closed() ||
        commit.open.last <= partition->trimmed().last)
        return LeaderEpoch();
    Result<LeaderEpoch> found = partition->epoch_at(fiber, commit.open.last);
    if (found.ok() || found.is(ErrorCode::CANCELLED)) return found;
    return make_error(ErrorCode::QUORUM_LOST, found.error().to_string());
}

}  // namespace

Result<std::vector<UnmarkedCommit>> find_unmarked_commits(Fiber& fiber, PartitionTable& partitions,
                                                          const OffsetReplay& replay, Log* doubts) {
    std::vector<UnmarkedCommit> commits;
    for (const UnmarkedCommit& each : list_open_transactions(partitions)) {
        std::optional<KnownOutcome> known = replay.evidence.outcome_of(each.key, each.open, {});
        if (known && known->is_commit) {
            if (is_being_committed(replay.transactions, each, known->last)) continue;
            // A later transaction may have taken the lost sequences of that commit.
            known = replay.evidence.outcome_of(
                each.key, each.open, MORTAR_TRY(epoch_of_last_batch(fiber, partitions, each)));
        }
        if (known && known->is_commit) commits.push_back(each);
        if (known || doubts == nullptr) continue;
        doubts->warn("transaction_in_doubt",
                     {{"log", log_name(each.key)},
                      {"first", std::to_string(each.open.first.value)},
                      {"effect",
                       "it is aborted here unless its producer ends it, although a lost node may "
                       "have committed it"}});
    }
    return commits;
}

}  // namespace mortar::kafka
