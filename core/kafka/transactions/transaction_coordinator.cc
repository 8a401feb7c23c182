#include "core/kafka/transactions/transaction_coordinator.h"

namespace mortar::kafka {
namespace {

// Kafka responds before it writes markers, so some clients do not expect to repeat a request for their sake.
constexpr Duration MARKER_WAIT_MAX = seconds(8);

Code await_record(Fiber& fiber, const Stored& stored) {
    const Result<void> result = wait_stored(fiber, stored);
    return result.ok() ? Code::NONE : coordinator_code(result.error());
}

}  // namespace

TransactionCoordinator::TransactionCoordinator(const CoordinatorLog::Parts& parts,
                                               Coordinator& groups,
                                               const TransactionOptions& options,
                                               std::function<std::int64_t()> new_producer_id)
    : env_(parts.env),
      groups_(groups),
      options_(options),
      epochs_{std::move(new_producer_id), options.producer_epoch_max},
      partitions_(env_, parts.view, parts.publisher),
      store_(env_, groups, partitions_, options),
      reaper_(parts, store_, partitions_, epochs_) {}

void TransactionCoordinator::start(Group& fibers) {
    fibers.spawn("kafka.transactions", [this](Fiber& fiber) { reaper_.run(fiber); });
}

Code TransactionCoordinator::open(Fiber& fiber, std::string_view id) {
    const MonoTime deadline = env_.clock.now() + MARKER_WAIT_MAX;
    while (true) {
        Code code = store_.open(fiber, CoordinatorLog::Use::READ);
        if (code != Code::NONE || store_.table().find(id) == nullptr) return code;
        store_.advance(id);
        const TransactionStore::Entry& entry = store_.entry(id);
        if (!entry.stated.outcome()) {
            code = await_record(fiber, entry.stated);
        } else if (store_.at(id).is_ending()) {
            code = wait_for_partition(fiber, entry.unmarked.begin()->first, deadline);
        } else {
            return Code::NONE;
        }
        if (code != Code::NONE) return code;
    }
}

Code TransactionCoordinator::wait_for_partition(Fiber& fiber, PartitionKey key, MonoTime deadline) {
    if (env_.clock.now() >= deadline) return Code::CONCURRENT_TRANSACTIONS;
    return partitions_.wait(fiber, key).ok() ? Code::NONE : Code::NOT_COORDINATOR;
}

Code TransactionCoordinator::check_producer(const ProducerClaim& claim) const {
    const Transaction* transaction = store_.table().find(claim.id);
    return transaction == nullptr ? Code::INVALID_PRODUCER_ID_MAPPING
                                  : transaction->check_producer(claim.producer);
}

bool TransactionCoordinator::note_connection(const ProducerClaim& claim, MonoTime connected_at,
                                             Step step) {
    if (check_producer(claim) != Code::NONE) return true;
    TransactionStore::Entry& entry = store_.entry(claim.id);
    MonoTime& newest = step == Step::OFFSETS ? entry.offsets_connected_at : entry.connected_at;
    // Only an earlier leader may have seen the later connection. A producer sends one request at a time, so that cannot be if this
    // term has served it on this one.
    const bool may_predate_term =
        connected_at <= started_at_ && connected_at != newest && connected_at != entry.connected_at;
    const Transaction& transaction = store_.at(claim.id);
    if (may_predate_term && step != Step::JOIN && !transaction.is_idle() &&
        transaction.shares_epoch())
        return false;
    newest = std::max(newest, connected_at);
    return newest == connected_at;
}

TransactionCoordinator::Outcome TransactionCoordinator::init(Fiber& fiber,
                                                             const ProducerClaim& claim,
                                                             std::int32_t timeout_ms,
                                                             std::uint64_t token_id) {
    Transaction next;
    if (const Transaction* known = store_.table().find(claim.id)) {
        const Transaction::Verdict verdict = known->check_init(claim.producer);
        if (verdict.code != Code::NONE) return {verdict.code};
        if (verdict.is_repeated) return {Code::NONE, known->producer};
        next = *known;
        TransactionStore::Entry& entry = store_.entry(claim.id);
        entry.connected_at = entry.offsets_connected_at = {};
    } else if (!store_.try_to_make_room(claim.id, token_id)) {
        return {Code::POLICY_VIOLATION};
    }
    next.init(claim.producer, timeout_ms, epochs_);
    next.token_id = token_id;
    return carry_out(fiber, claim.id, std::move(next));
}

TransactionCoordinator::Admitted TransactionCoordinator::admit(const ProducerClaim& claim,
                                                               PartitionKey key, Joining joining) {
    if (!store_.is_open()) return {Code::COORDINATOR_LOAD_IN_PROGRESS};
    if (const Code known = check_producer(claim); known != Code::NONE) return {known};
    if (const Code joined = join(claim.id, key, joining); joined != Code::NONE) return {joined};
    const TransactionStore::Entry& entry = store_.entry(claim.id);
    // If the beginning were lost, the next leader would give this batch the previous transaction's marker.
    if (store_.at(claim.id).shares_epoch() && !entry.stated.outcome())
        return {Code::CONCURRENT_TRANSACTIONS};
    const OpenTransaction* open = partitions_.find_open(key, claim.producer.id);
    if (open != nullptr && producer_of(*open) != claim.producer) {
        partitions_.abort_orphan(key, producer_of(*open));
        if (partitions_.find_open(key, claim.producer.id) != nullptr)
            return {Code::CONCURRENT_TRANSACTIONS};
    }
    if (entry.joined.outcome()) return {};
    return {Code::NONE, entry.joined};
}

bool TransactionCoordinator::is_ongoing(std::string_view id) const {
    const Transaction* transaction = store_.is_open() ? store_.table().find(id) : nullptr;
    return transaction != nullptr && transaction->state == Transaction::State::ONGOING;
}

void TransactionCoordinator::note_refused_batch(std::string_view id) {
    if (is_ongoing(id)) store_.entry(id).has_refused_batch = true;
}

bool TransactionCoordinator::has_refused_batch(std::string_view id) const {
    return is_ongoing(id) && store_.entry(id).has_refused_batch;
}

bool TransactionCoordinator::awaits_offsets(std::string_view id) const {
    if (!is_ongoing(id)) return false;
    // The flag knows only of this term.
    return store_.entry(id).awaits_offsets ||
           std::ranges::any_of(store_.at(id).participants.groups,
                               [](const auto& group) { return group.second.empty(); });
}

Code TransactionCoordinator::join(std::string_view id, PartitionKey key, Joining joining) {
    const Transaction& transaction = store_.at(id);
    if (transaction.state == Transaction::State::ONGOING &&
        transaction.participants.partitions.contains(key))
        return Code::NONE;
    if (joining == Joining::EXPLICIT) return Code::INVALID_TXN_STATE;
    store_.advance(id);
    if (transaction.is_ending()) return Code::CONCURRENT_TRANSACTIONS;
    Participants added{{{key, {}}}};
    if (!store_.has_room(id, added)) return Code::POLICY_VIOLATION;
    const bool is_refused = store_.add(id, std::move(added)).outcome().has_value();
    return is_refused ? Code::COORDINATOR_NOT_AVAILABLE : Code::NONE;
}

Code TransactionCoordinator::add(Fiber& fiber, const ProducerClaim& claim, Participants added) {
    if (const Code known = check_producer(claim); known != Code::NONE) return known;
    // An EndTxn may have come while the caller opened the group.
    if (store_.at(claim.id).is_ending()) return Code::CONCURRENT_TRANSACTIONS;
    if (!store_.has_room(claim.id, added)) return Code::POLICY_VIOLATION;
    if (!added.groups.empty())
        store_.entry(claim.id).awaits_offsets = added.groups.begin()->second.empty();
    return await_record(fiber, store_.add(claim.id, std::move(added)));
}

Code TransactionCoordinator::add_offsets(Fiber& fiber, const ProducerClaim& claim,
                                         const MemberClaim& member, Offsets offsets,
                                         Joining joining) {
    if (const Code known = check_producer(claim); known != Code::NONE) return known;
    const Transaction& transaction = store_.at(claim.id);
    if (joining == Joining::EXPLICIT && !transaction.participants.groups.contains(member.group))
        return Code::INVALID_TXN_STATE;
    const Code allowed =
        groups_.offsets().prepare_transactional_commit(member, offsets, transaction.token_id);
    if (allowed != Code::NONE) return allowed;
    Participants added;
    added.groups.emplace(member.group, std::move(offsets));
    const Code code = add(fiber, claim, std::move(added));
    return code == Code::POLICY_VIOLATION ? Code::INVALID_COMMIT_OFFSET_SIZE : code;
}

TransactionCoordinator::Outcome TransactionCoordinator::end(Fiber& fiber,
                                                            const ProducerClaim& claim,
                                                            Transaction::Ending ending) {
    const Transaction* transaction = store_.table().find(claim.id);
    if (transaction == nullptr) return {Code::INVALID_PRODUCER_ID_MAPPING};
    const Transaction::Verdict verdict = transaction->check_end(claim.producer, ending);
    // With KIP-890, a race in the Java client lets a commit overtake all its batches, and this error would end the producer.
    // It sends the batches before it retries.
    if (verdict.code == Code::INVALID_TXN_STATE && ending.bumps_epoch && !verdict.is_repeated &&
        std::exchange(store_.entry(claim.id).early_committer, claim.producer) != claim.producer)
        return {Code::CONCURRENT_TRANSACTIONS};
    if (verdict.code != Code::NONE) return {verdict.code};
    MORTAR_SOMETIMES(verdict.is_repeated, "transaction: an EndTxn is repeated");
    if (verdict.is_repeated) return {Code::NONE, transaction->producer};
    // A client awaits its batches first, so this is rare. If the request waited here, it could wake in the next transaction.
    if (ending.commits && !partitions_.has_durable_batches(*transaction))
        return {Code::CONCURRENT_TRANSACTIONS};
    Transaction next = *transaction;
    if (ending.commits) partitions_.note_last_batches(next);
    next.end(ending, epochs_);
    return carry_out(fiber, claim.id, std::move(next));
}

TransactionCoordinator::Outcome TransactionCoordinator::carry_out(Fiber& fiber, std::string_view id,
                                                                  Transaction next) {
    const Producer producer = next.producer;
    Code code = await_record(fiber, store_.replace(id, std::move(next)));
    if (code == Code::NONE) code = open(fiber, id);
    return {code, code == Code::NONE ? producer : Producer()};
}

Code TransactionCoordinator::abort_at(Fiber& fiber, PartitionKey key, Producer producer) {
    const OpenTransaction* found = partitions_.find_open(key, producer.id);
    if (found == nullptr) return Code::NONE;
    if (producer_of(*found) != producer) return Code::INVALID_PRODUCER_EPOCH;
    const std::string id(store_.table().id_of(producer.id).value_or(""));
    const Transaction* transaction = store_.table().find(id);
    if (transaction != nullptr && transaction->state == Transaction::State::COMMITTING)
        return Code::INVALID_TXN_STATE;
    // Otherwise the reaper is about to deal with it.
    if (transaction == nullptr || transaction->state != Transaction::State::ONGOING ||
        transaction->producer != producer)
        return Code::CONCURRENT_TRANSACTIONS;
    const Code code = await_record(fiber, reaper_.abort(id, "operator"));
    return code == Code::NONE ? open(fiber, id) : code;
}

}  // namespace mortar::kafka
