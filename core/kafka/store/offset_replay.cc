#include "core/kafka/store/offset_replay.h"

#include "core/meta/kafka_group_record.h"

namespace mortar::kafka {
namespace {

std::optional<GroupRecordHead> group_record_head_of(ByteSpan record) {
    ByteReader reader(record);
    return read_group_record_head(reader);
}

bool is_placeholder(const GroupRecordHead& head) {
    return head.type == GroupRecord::GROUP_DELETED && head.group == PLACEHOLDER_GROUP;
}

KafkaEvidence::Writer as_writer(Producer producer) {
    return {ProducerId(static_cast<std::uint64_t>(producer.id)),
            static_cast<std::uint16_t>(producer.producer_epoch)};
}

void note_state(KafkaEvidence& evidence, const Transaction& transaction, LeaderEpoch leader_epoch) {
    const KafkaEvidence::Writer previous = as_writer(transaction.previous);
    if (transaction.state == Transaction::State::COMMITTING)
        evidence.on_commit(previous, leader_epoch, transaction.participants.partitions);
    if (transaction.state == Transaction::State::ABORTING)
        evidence.on_abort(previous, leader_epoch);
    if (transaction.shares_epoch()) return;
    evidence.on_writer_ended(previous);
    evidence.on_writer_begun(as_writer(transaction.producer));
}

void note_positions(KafkaEvidence& evidence, const Offsets& offsets, const Catalog& catalog) {
    for (const Offsets::value_type& each : offsets) {
        // An offset equals the sequence of the message before it.
        if (each.second.offset > 0 && topic_of(each, catalog) != nullptr)
            evidence.on_position(each.first,
                                 Sequence(static_cast<std::uint64_t>(each.second.offset)));
    }
}

}  // namespace

bool apply_offsets_record(ByteSpan record, GroupTable& groups, TransactionTable& transactions) {
    const std::optional<GroupRecordHead> head = group_record_head_of(record);
    const bool is_valid = head && (head->is_of_transaction() ? transactions.apply(record, groups)
                                                             : groups.apply(record));
    if (!is_valid || is_placeholder(*head)) transactions.doubt_all();
    return is_valid;
}

bool OffsetReplay::apply(const Record& record) {
    const bool is_valid = apply_offsets_record(record.value, groups, transactions);
    const std::optional<GroupRecordHead> head = group_record_head_of(record.value);
    if (!is_valid || !head || is_placeholder(*head)) {
        evidence.on_lost_record();
    } else if (head->type == GroupRecord::TRANSACTION ||
               head->type == GroupRecord::TRANSACTION_COMMIT) {
        note_state(evidence, transactions.all().find(head->group)->second, record.leader_epoch);
    }
    return is_valid;
}

Result<KafkaEvidence> read_evidence(Fiber& fiber, const Catalog& catalog,
                                    const ReadSurvivors& read) {
    OffsetReplay replay{TransactionTable()};
    for (Sequence next(1);;) {
        const RecordBytes records = MORTAR_TRY(read(fiber, next));
        if (records.parts.empty()) break;
        if (records.first != next) replay.evidence.on_lost_record();
        MORTAR_TRY(for_each_record(records, [&replay](const Record& record, ByteSpan) {
            replay.apply(record);
            return Result<void>();
        }));
        next = records.last.next();
        fiber.scheduler().yield_if_due(fiber);
    }
    for (const auto& [name, group] : replay.groups.groups())
        note_positions(replay.evidence, group.offsets, catalog);
    for (const auto& [id, transaction] : replay.transactions.all()) {
        for (const auto& [name, offsets] : transaction.participants.groups)
            note_positions(replay.evidence, offsets, catalog);
    }
    return std::move(replay.evidence);
}

}  // namespace mortar::kafka
