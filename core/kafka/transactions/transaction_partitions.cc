#include "core/kafka/transactions/transaction_partitions.h"

namespace mortar::kafka {
namespace {

// Neither a repair nor the end of the term wakes those who wait for a partition.
constexpr Duration PARTITION_RECHECK_INTERVAL = milliseconds(50);

bool is_deleted_partition(const Result<TopicView::Range>& range) {
    return range.is(ErrorCode::UNKNOWN_TOPIC) || range.is(ErrorCode::UNKNOWN_PARTITION);
}

}  // namespace

const OpenTransaction* TransactionPartitions::find_open(PartitionKey key,
                                                        std::int64_t producer_id) const {
    const Result<TopicView::Range> range = view_.range_of(key);
    if (!range.ok()) return nullptr;
    return range->partition->transactions().find_open(
        ProducerId(static_cast<std::uint64_t>(producer_id)));
}

bool TransactionPartitions::has_durable_batches(const Transaction& transaction) const {
    for (const auto& [key, last] : transaction.participants.partitions) {
        const Result<TopicView::Range> range = view_.range_of(key);
        if (is_deleted_partition(range)) continue;
        if (!range.ok()) return false;
        const OpenTransaction* open = find_open(key, transaction.producer.id);
        if (open != nullptr && open->last > range->partition->commit_seq()) return false;
    }
    return true;
}

void TransactionPartitions::note_last_batches(Transaction& transaction) const {
    for (auto& [key, last] : transaction.participants.partitions) {
        if (const OpenTransaction* open = find_open(key, transaction.producer.id))
            last = open->last;
    }
}

void TransactionPartitions::write_markers(const Transaction& transaction, Unmarked& unmarked) {
    for (auto at = unmarked.begin(); at != unmarked.end();)
        at = try_to_write_marker(transaction, at->first, at->second) ? unmarked.erase(at)
                                                                     : std::next(at);
}

// The log is asked each time, because one that is opened again may have lost the marker.
bool TransactionPartitions::try_to_write_marker(const Transaction& transaction, PartitionKey key,
                                                std::optional<Sequence>& marker) {
    const Result<TopicView::Range> range = view_.range_of(key);
    if (!range.ok()) return is_deleted_partition(range);
    if (lacks_marker(transaction, key)) {
        marker.reset();
        append_marker(key, transaction.marker_producer(),
                      transaction.state == Transaction::State::COMMITTING);
        if (range->partition->is_closed()) return false;
        const bool is_refused = lacks_marker(transaction, key);
        MORTAR_SOMETIMES(is_refused, "transaction: a marker is refused");
        if (is_refused) return false;
    }
    const Sequence latest = range->partition->transactions().last_marker();
    marker = std::min(marker.value_or(latest), latest);
    return range->last >= *marker;
}

// The batches of the producer's next transaction can outlive the record of its beginning.
bool TransactionPartitions::lacks_marker(const Transaction& transaction, PartitionKey key) const {
    const OpenTransaction* open = find_open(key, transaction.previous.id);
    if (open == nullptr || producer_of(*open) != transaction.previous) return false;
    return transaction.state == Transaction::State::ABORTING ||
           open->first <= transaction.participants.partitions.at(key);
}

void TransactionPartitions::abort_orphan(PartitionKey key, Producer producer) {
    append_marker(key, producer, false);
}

bool TransactionPartitions::commit_orphan(PartitionKey key, const OpenTransaction& open) {
    const Producer producer = producer_of(open);
    const OpenTransaction* found = find_open(key, producer.id);
    if (found == nullptr || *found != open) return false;
    append_marker(key, producer, true);
    if (find_open(key, producer.id) == nullptr)
        env_.log.warn("transaction_commit_restored",
                      {{"log", log_name(key)}, {"first", std::to_string(open.first.value)}});
    return true;
}

void TransactionPartitions::append_marker(PartitionKey key, Producer producer, bool is_commit) {
    const Marker marker{ProducerId(static_cast<std::uint64_t>(producer.id)),
                        static_cast<std::uint16_t>(producer.producer_epoch), is_commit};
    publisher_.publish(MarkerRequest{key, marker},
                       PublishCompletion([](const Result<PublishReceipt>&) {}));
}

Result<void> TransactionPartitions::wait(Fiber& fiber, PartitionKey key) const {
    const MonoTime deadline = env_.clock.now() + PARTITION_RECHECK_INTERVAL;
    const Result<TopicView::Range> range = view_.range_of(key);
    if (!range.ok()) return env_.scheduler.sleep_until(fiber, deadline);
    Result<void> woken = range->partition->committed().wait(fiber, deadline);
    return woken.is(ErrorCode::TIMED_OUT) ? Result<void>() : woken;
}

}  // namespace mortar::kafka
