// The part of Publisher that appends atomic batches.
#include <algorithm>

#include "core/produce/publish.h"

namespace mortar {
namespace {

Result<void> check_order(const BatchVerdict& verdict) {
    MORTAR_SOMETIMES(verdict.kind == BatchVerdict::Kind::OUT_OF_ORDER,
                     "publish: a batch is out of order");
    if (verdict.kind == BatchVerdict::Kind::NEXT) return {};
    if (verdict.kind == BatchVerdict::Kind::FENCED)
        return make_error(ErrorCode::SEQ_EXPIRED, "the producer has written in a later generation");
    return make_error(ErrorCode::SEQ_GAP, "the batch does not follow the producer's last one");
}

Result<void> check_transaction(const TransactionIndex& transactions, const BatchOrigin& origin) {
    const OpenTransaction* open = transactions.find_open(origin.producer_id);
    if (open == nullptr) {
        if (!origin.is_transactional || transactions.open().size() < OPEN_TRANSACTION_COUNT_MAX)
            return {};
        return make_error(ErrorCode::BACKPRESSURE, "a partition has at most " +
                                                       std::to_string(OPEN_TRANSACTION_COUNT_MAX) +
                                                       " open transactions");
    }
    if (!origin.is_transactional)
        return make_error(ErrorCode::PRODUCER_SEQ_INVALID, "the producer has a transaction open");
    // Or one marker would end both.
    if (open->generation != origin.generation)
        return make_error(ErrorCode::BACKPRESSURE,
                          "the producer's last transaction has no marker yet");
    return {};
}

}  // namespace

void Publisher::publish(const BatchRequest& batch, PublishCompletion&& completion) {
    MORTAR_ASSERT(batch.count() > 0);
    MORTAR_ASSERT(batch.whole || !batch.origin.is_transactional);
    const Result<Partition*> routed = admission_.route(batch);
    if (!routed.ok()) return completion.complete(routed.error());
    Partition& partition = **routed;
    const BatchVerdict verdict = partition.windows().batches().check(batch.origin, batch.count());
    const MonoTime now = env_.clock.recent();
    const MonoTime deadline = now + batch.timeout;
    if (verdict.kind == BatchVerdict::Kind::DUPLICATE)
        return publish_duplicate(partition, verdict.last, deadline, std::move(completion));
    const Result<Appended> appended = append(partition, batch, verdict);
    if (!appended.ok()) return completion.complete(appended.error());
    backlog_pace_.on_published(now, appended->bytes, batch.count());
    wait_for_commit(partition,
                    {std::move(completion), appended->sequence, now, deadline, appended->bytes});
}

Result<Publisher::Appended> Publisher::append(Partition& partition, const BatchRequest& batch,
                                              const BatchVerdict& verdict) {
    MORTAR_TRY(admission_.check_room(partition, batch.stored_bytes()));
    MORTAR_TRY(check_order(verdict));
    MORTAR_TRY(check_transaction(partition.transactions(), batch.origin));
    if (term_.check_append) MORTAR_TRY(term_.check_append(partition));

    Record record;
    record.producer_id = batch.origin.producer_id;
    record.timestamp_unix_ms = env_.clock.recent_wall_unix_ms();
    record.leader_epoch = term_.leader_epoch;
    if (record.producer_id != ProducerId(0)) record.producer_seq = verdict.first_seq;
    Result<Appended> appended = batch.whole ? append_whole(partition, record, *batch.whole)
                                            : append_each(partition, record, batch.messages);
    if (!appended.ok())
        return make_error(ErrorCode::QUORUM_LOST, "the partition's log failed: retry");
    if (term_.pace != nullptr) term_.pace->on_appended(appended->bytes);
    return appended;
}

Result<Publisher::Appended> Publisher::append_whole(Partition& partition, Record record,
                                                    const EncodedBatch& batch) {
    ByteVector extensions;
    if (const std::uint64_t latest = partition.latest_time_in(record.leader_epoch);
        latest > record.timestamp_unix_ms)
        append_latest_time(extensions, latest);
    if (const std::uint64_t latest = partition.latest_event_time_in(record.leader_epoch);
        latest > batch.latest_event_unix_ms)
        append_latest_event_time(extensions, latest);
    record.kind = RecordKind::KAFKA_BATCH;
    record.span = batch.count;
    record.value = batch.value;
    record.extensions = extensions;
    const Sequence last = MORTAR_TRY(partition.append(record));
    return Appended{last, static_cast<std::uint32_t>(record_bytes(record))};
}

// Nothing suspends here, so no other record comes between those of the batch, and the log cannot fail between them.
Result<Publisher::Appended> Publisher::append_each(Partition& partition, Record record,
                                                   std::span<const BatchMessage> messages) {
    const ProducerSeq first_seq = record.producer_seq;
    const std::uint64_t latest_time = partition.latest_time_in(record.leader_epoch);
    std::uint64_t latest_event = partition.latest_event_time_in(record.leader_epoch);
    ByteVector extensions;
    Appended appended;
    for (std::uint32_t index = 0; index < messages.size(); ++index) {
        const BatchMessage& message = messages[index];
        BatchMark mark = message.mark;
        mark.index = index;
        mark.is_last = index + 1 == messages.size();
        if (mark.event_unix_ms > 0)
            latest_event = std::max(latest_event, static_cast<std::uint64_t>(mark.event_unix_ms));
        mark.latest_event_unix_ms = latest_event;
        extensions.clear();
        append_batch_mark(extensions, mark, record.timestamp_unix_ms);
        ByteWriter(extensions).bytes(message.extensions);
        if (record.timestamp_unix_ms < latest_time) append_latest_time(extensions, latest_time);
        if (record.producer_id != ProducerId(0)) record.producer_seq = first_seq.plus(index);
        record.key = message.key;
        record.value = message.value;
        record.extensions = extensions;
        const Result<Sequence> sequence = partition.append(record);
        MORTAR_ASSERT(sequence.ok() || index == 0);
        if (!sequence.ok()) return sequence.error();
        appended = {*sequence, appended.bytes + static_cast<std::uint32_t>(record_bytes(record))};
    }
    return appended;
}

}  // namespace mortar
