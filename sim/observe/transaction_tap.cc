#include "sim/observe/transaction_tap.h"

namespace mortar::sim {

void TransactionTap::on_initialized(KafkaTicks ticks,
                                    const kafka_wire::InitProducerIdRequest& request,
                                    kafka_wire::Producer given) {
    if (!request.transactional_id) return;
    tell_kafka_checkers(checkers_, [&](KafkaChecker& checker) {
        checker.on_epoch_given(ticks, *request.transactional_id,
                               {request.producer_id, request.producer_epoch}, given);
    });
}

void TransactionTap::on_batch_ok(KafkaTicks ticks, PartitionKey log, const kafka_wire::Batch& batch,
                                 std::int64_t base_offset) {
    if (!batch.is_transactional || !written_.emplace(log, base_offset).second) return;
    Tracked& transaction = transaction_at({batch.producer_id, batch.producer_epoch}, ticks.asked);
    const KafkaTransaction::Write write{log, base_offset, base_offset + std::ssize(batch.records)};
    transaction.writes.push_back(write);
    tell_kafka_checkers(checkers_, [&](KafkaChecker& checker) {
        checker.on_transaction_write(ticks, transaction, write);
    });
}

void TransactionTap::on_offsets_sent(std::uint64_t tick,
                                     const kafka_wire::TxnOffsetCommitRequest& request) {
    Tracked& transaction = transaction_at(request.claim.producer, tick);
    for (const auto& [topic, partitions, topic_id] : request.topics) {
        for (const auto& [index, offset, leader_epoch, metadata] : partitions) {
            transaction.offsets.push_back(
                {tick, {request.member.group, topic, index, offset, metadata.value_or("")}});
            if (transaction.is_commit_sent) tell_of_commit(transaction.offsets.back());
        }
    }
}

void TransactionTap::on_offsets_answered(KafkaTicks ticks,
                                         const kafka_wire::TxnOffsetCommitRequest& request,
                                         const kafka_wire::TxnOffsetCommitResponse& response) {
    std::set<std::pair<std::string, std::int32_t>> accepted;
    for (const auto& [topic, results, topic_id] : response.topics) {
        for (const auto& [index, error] : results) {
            if (error == kafka_wire::NO_ERROR) accepted.emplace(topic, index);
        }
    }
    for (SentOffset& sent : transaction_at(request.claim.producer, ticks.asked).offsets) {
        if (sent.tick == ticks.asked)
            sent.is_accepted = accepted.contains({sent.offset.topic, sent.offset.partition});
    }
    tell_kafka_checkers(checkers_, [&](KafkaChecker& checker) {
        checker.on_transaction_offsets(ticks, request.member, !accepted.empty());
    });
}

void TransactionTap::on_end_sent(std::uint64_t tick, const kafka_wire::EndTxnRequest& request) {
    Tracked& transaction = transaction_at(request.claim.producer, tick);
    if (!request.commits || std::exchange(transaction.is_commit_sent, true)) return;
    for (const SentOffset& sent : transaction.offsets)
        tell_of_commit(sent);
}

void TransactionTap::on_ended(KafkaTicks ticks, const kafka_wire::EndTxnRequest& request,
                              kafka_wire::Producer next) {
    Tracked& transaction = transaction_at(request.claim.producer, ticks.asked);
    if (std::exchange(transaction.has_ended, true)) return;
    transactions_[request.claim.producer].try_emplace(ticks.answered);
    tell_kafka_checkers(checkers_, [&](KafkaChecker& checker) {
        checker.on_transaction_ended(ticks, transaction, request.commits);
        if (next.id >= 0)
            checker.on_epoch_given(ticks, request.claim.id, request.claim.producer, next);
        for (const SentOffset& sent : transaction.offsets) {
            if (request.commits && sent.is_accepted)
                checker.on_commit_answered({sent.tick, ticks.answered}, sent.offset, -1,
                                           kafka_wire::NO_ERROR);
        }
    });
}

TransactionTap::Tracked& TransactionTap::transaction_at(kafka_wire::Producer producer,
                                                        std::uint64_t tick) {
    std::map<std::uint64_t, Tracked>& of_epoch = transactions_[producer];
    of_epoch.try_emplace(0);
    Tracked& transaction = std::prev(of_epoch.upper_bound(tick))->second;
    transaction.producer = producer;
    return transaction;
}

void TransactionTap::tell_of_commit(const SentOffset& sent) const {
    tell_kafka_checkers(
        checkers_, [&](KafkaChecker& checker) { checker.on_commit_sent(sent.tick, sent.offset); });
}

}  // namespace mortar::sim
