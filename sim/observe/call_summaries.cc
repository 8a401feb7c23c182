#include "sim/observe/call_summaries.h"

#include "sim/image/kafka_batch.h"

namespace mortar::sim {
namespace {

MemberCall member_call(MemberCall::Kind kind, const kafka_wire::MemberClaim& member) {
    MemberCall call;
    call.kind = kind;
    call.member = member;
    return call;
}

TransactionCall transaction_call(TransactionCall::Kind kind, const std::string& transactional_id,
                                 kafka_wire::Producer producer) {
    TransactionCall call;
    call.kind = kind;
    call.transactional_id = transactional_id;
    call.producer = producer;
    return call;
}

}  // namespace

CallSummary summarize(const kafka_wire::JoinGroupRequest& request, int version) {
    MemberCall call = member_call(MemberCall::Kind::JOIN, claim_in(request));
    call.session_timeout = milliseconds(request.session_timeout_ms);
    call.rebalance_timeout =
        milliseconds(version == 0 ? request.session_timeout_ms : request.rebalance_timeout_ms);
    // The workload's members give up everything before they join.
    call.owned.emplace();
    return call;
}

CallSummary summarize(const kafka_wire::SyncGroupRequest& request, int) {
    return member_call(MemberCall::Kind::SYNC, request.claim);
}

CallSummary summarize(const kafka_wire::HeartbeatRequest& request, int) {
    return member_call(MemberCall::Kind::HEARTBEAT, request.claim);
}

CallSummary summarize(const kafka_wire::OffsetCommitRequest& request, int) {
    if (request.claim.generation < 0) return std::nullopt;
    MemberCall call = member_call(MemberCall::Kind::COMMIT, request.claim);
    for (const auto& topic : request.topics) {
        for (const auto& partition : topic.partitions)
            call.committed.emplace(topic.name, partition.index);
    }
    return call;
}

CallSummary summarize(const kafka_wire::LeaveGroupRequest& request, int) {
    if (request.members.size() != 1) return std::nullopt;
    return member_call(MemberCall::Kind::LEAVE,
                       {request.group, -1, {request.members[0].member_id}});
}

CallSummary summarize(const kafka_wire::ConsumerGroupHeartbeatRequest& request, int) {
    using Kind = MemberCall::Kind;
    MemberCall call = member_call(request.member_epoch < 0 ? Kind::LEAVE : Kind::MODERN_HEARTBEAT,
                                  claim_in(request));
    if (request.rebalance_timeout_ms >= 0)
        call.rebalance_timeout = milliseconds(request.rebalance_timeout_ms);
    if (request.owned) call.owned = to_partition_set(*request.owned);
    return call;
}

CallSummary summarize(const kafka_wire::InitProducerIdRequest& request, int) {
    if (!request.transactional_id) return std::nullopt;
    TransactionCall call = transaction_call(TransactionCall::Kind::INIT, *request.transactional_id,
                                            {request.producer_id, request.producer_epoch});
    call.timeout = milliseconds(request.transaction_timeout_ms);
    call.raises_epoch = true;
    return call;
}

CallSummary summarize(const kafka_wire::AddPartitionsToTxnRequest& request, int) {
    return transaction_call(TransactionCall::Kind::WRITE, request.claim.id, request.claim.producer);
}

CallSummary summarize(const kafka_wire::AddOffsetsToTxnRequest& request, int) {
    return transaction_call(TransactionCall::Kind::WRITE, request.claim.id, request.claim.producer);
}

CallSummary summarize(const kafka_wire::TxnOffsetCommitRequest& request, int) {
    return transaction_call(TransactionCall::Kind::WRITE, request.claim.id, request.claim.producer);
}

CallSummary summarize(const kafka_wire::EndTxnRequest& request, int version) {
    using Kind = TransactionCall::Kind;
    TransactionCall call = transaction_call(request.commits ? Kind::COMMIT : Kind::ABORT,
                                            request.claim.id, request.claim.producer);
    call.raises_epoch = version >= kafka_wire::END_TXN_KIP_890_SINCE;
    return call;
}

CallSummary summarize(const kafka_wire::ProduceRequest& request, int) {
    if (request.topics.empty() || request.topics[0].partitions.empty()) return std::nullopt;
    const kafka_wire::ProduceRequest::Partition& first = request.topics[0].partitions[0];
    if (!request.transactional_id) {
        BatchCall call;
        call.first_partition = {request.topics[0].name, first.index};
        call.bytes = first.records.size();
        return call;
    }
    const auto batches = kafka_wire::decode_batches(first.records);
    if (!batches || batches->empty()) return std::nullopt;
    return transaction_call(TransactionCall::Kind::WRITE, *request.transactional_id,
                            {batches->front().producer_id, batches->front().producer_epoch});
}

void add_result(AnyKafkaCall& call, const kafka_wire::JoinGroupResponse& response) {
    std::get<MemberCall>(call).given_id = response.member_id;
    std::get<MemberCall>(call).given_generation = response.generation;
}

void add_result(AnyKafkaCall& call, const kafka_wire::SyncGroupResponse& response) {
    const auto assignment = kafka_wire::decode<kafka_wire::Assignment>(response.assignment);
    std::get<MemberCall>(call).assignment =
        assignment ? to_partition_set(assignment->topics) : KafkaPartitions();
}

void add_result(AnyKafkaCall& call, const kafka_wire::ConsumerGroupHeartbeatResponse& response) {
    auto& heartbeat = std::get<MemberCall>(call);
    heartbeat.given_id = response.member_id.value_or(heartbeat.member.member.member_id);
    heartbeat.given_generation = response.member_epoch;
    if (response.assignment) heartbeat.assignment = to_partition_set(response.assignment->topics);
}

void add_result(AnyKafkaCall& call, const kafka_wire::InitProducerIdResponse& response) {
    std::get<TransactionCall>(call).given = {response.producer_id, response.producer_epoch};
}

void add_result(AnyKafkaCall& call, const kafka_wire::EndTxnResponse& response) {
    std::get<TransactionCall>(call).given = response.producer;
}

}  // namespace mortar::sim
