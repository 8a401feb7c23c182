// The requests that start a producer, and that extend and end its transactions. TxnOffsetCommit is in serve_offsets.cc.
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/transaction_access.h"

namespace mortar::kafka {
namespace {

constexpr std::int16_t FIRST_END_THAT_BUMPS = 5;
// The first versions that know PRODUCER_FENCED: of InitProducerId, and of the others.
constexpr std::int16_t FIRST_INIT_WITH_FENCED = 4;
constexpr std::int16_t FIRST_WITH_FENCED = 2;

Code as_known_to(const Call& call, Code code, std::int16_t first_with_fenced = FIRST_WITH_FENCED) {
    return code == Code::PRODUCER_FENCED && call.version < first_with_fenced
               ? Code::INVALID_PRODUCER_EPOCH
               : code;
}

TransactionCoordinator::Outcome init_transactional(const Call& call, const ProducerClaim& claim,
                                                   std::int32_t timeout_ms) {
    const auto [code, coordinator] = open_transaction(call, claim, CoordinatorLog::Use::WRITE);
    if (code != Code::NONE) return {code};
    if (timeout_ms <= 0 || milliseconds(timeout_ms) > coordinator->options().timeout_max)
        return {Code::INVALID_TRANSACTION_TIMEOUT};
    return coordinator->init(call.fiber, claim, timeout_ms, call.access.principal().token_id.value);
}

Code try_to_add_group(Call& call, const AddOffsetsToTxnRequest& request) {
    auto [code, coordinator] = open_transaction(call, request.claim);
    if (code == Code::NONE) code = call.open_group(request.group, Right::CONSUME).code;
    if (code != Code::NONE) return code;
    if (close_if_superseded(call, *coordinator, request.claim)) return Code::NONE;
    Participants added;
    added.groups.emplace(request.group, Offsets());
    return as_known_to(call, coordinator->add(call.fiber, request.claim, std::move(added)));
}

EndTxnResponse try_to_end(Call& call, const EndTxnRequest& request) {
    const auto [opened, coordinator] = open_transaction(call, request.claim);
    if (opened != Code::NONE) return {opened};
    const Transaction::Ending ending{request.commits, call.version >= FIRST_END_THAT_BUMPS};
    if (!ending.bumps_epoch &&
        close_if_superseded(call, *coordinator, request.claim, TransactionCoordinator::Step::END))
        return {};
    const auto [code, producer] = coordinator->end(call.fiber, request.claim, ending);
    return {as_known_to(call, code), producer};
}

}  // namespace

InitProducerIdResponse serve(Call& call, const InitProducerIdRequest& request) {
    if (!request.transactional_id && call.user() != nullptr &&
        !call.user()->may_publish_somewhere() &&
        !call.require_on_cluster(Right::PUBLISH_IDEMPOTENTLY, "publish to any topic").ok())
        return {Code::CLUSTER_AUTHORIZATION_FAILED};
    if ((request.producer_id == -1) != (request.producer_epoch == -1))
        return {Code::INVALID_REQUEST};
    // Without a transactional id, a producer that has an id gets a new one too.
    if (!request.transactional_id) return {Code::NONE, call.node.terms.new_producer_id(), 0};
    const auto [code, producer] = init_transactional(
        call, {*request.transactional_id, {request.producer_id, request.producer_epoch}},
        request.transaction_timeout_ms);
    return {as_known_to(call, code, FIRST_INIT_WITH_FENCED), producer.id, producer.producer_epoch};
}

AddPartitionsToTxnResponse serve(Call& call, const AddPartitionsToTxnRequest& request) {
    const OpenedTransactions opened = open_transaction(call, request.claim);
    if (opened.code == Code::NONE && close_if_superseded(call, *opened.coordinator, request.claim))
        return {};
    AddPartitionsToTxnResponse response;
    Participants added;
    Code code = opened.code;
    for (const TopicOf<std::int32_t>& asked : request.topics) {
        const FoundTopic topic = opened.code == Code::NONE
                                     ? call.find_topic(asked.name, Right::PUBLISH)
                                     : FoundTopic{opened.code};
        response.topics.push_back({std::string(asked.name)});
        for (const std::int32_t index : asked.partitions) {
            response.topics.back().partitions.push_back({index, topic.code_of(index)});
            if (topic.code_of(index) != Code::NONE) code = Code::OPERATION_NOT_ATTEMPTED;
            added.partitions.try_emplace(topic.key(index));
        }
    }
    if (code == Code::NONE)
        code = opened.coordinator->add(call.fiber, request.claim, std::move(added));
    for (TopicResult<PartitionCode>& topic : response.topics) {
        for (PartitionCode& partition : topic.partitions) {
            if (partition.code == Code::NONE) partition.code = as_known_to(call, code);
        }
    }
    return response;
}

AddOffsetsToTxnResponse serve(Call& call, const AddOffsetsToTxnRequest& request) {
    return {retry_during_stall(call, [&] { return try_to_add_group(call, request); })};
}

EndTxnResponse serve(Call& call, const EndTxnRequest& request) {
    EndTxnResponse response;
    retry_during_stall(call, [&] {
        response = try_to_end(call, request);
        return response.code;
    });
    return response;
}

}  // namespace mortar::kafka
