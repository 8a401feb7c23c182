#include "sim/workload/transaction_producer.h"

#include <algorithm>

namespace mortar::sim {

template <class Request>
Result<kafka_wire::ResponseTo<Request>> TransactionalProducer::send_until_decided(
    Fiber& fiber, const Request& request) {
    kafka_wire::ResponseTo<Request> response;
    const auto call = [&]() -> Result<kafka_wire::Code> {
        response = MORTAR_TRY(leader_.call(fiber, request));
        if (faults_on() && rng_.one_in(60))
            return make_error(ErrorCode::CONNECTION_CLOSED, "the response is lost");
        return kafka_wire::first_error_in(response);
    };
    const kafka_wire::Code error = MORTAR_TRY(ask(fiber, kafka_wire::API_OF<Request>.name, call));
    if (is_fencing(error)) return make_error(FENCED);
    MORTAR_TRY(check(kafka_wire::API_OF<Request>.name, error));
    return response;
}

bool TransactionalProducer::is_fencing(kafka_wire::Code error) const {
    constexpr std::array FENCING = {
        kafka_wire::INVALID_PRODUCER_EPOCH, kafka_wire::INVALID_PRODUCER_ID_MAPPING,
        kafka_wire::PRODUCER_FENCED,        kafka_wire::ILLEGAL_GENERATION,
        kafka_wire::UNKNOWN_MEMBER_ID,      kafka_wire::FENCED_INSTANCE_ID};
    // From a deposed leader that still believes in its lease.
    constexpr std::array STALE = {kafka_wire::INVALID_TXN_STATE, kafka_wire::TRANSACTION_ABORTABLE,
                                  kafka_wire::OUT_OF_ORDER_SEQUENCE_NUMBER};
    return std::ranges::count(FENCING, error) > 0 ||
           (!state_.view.clocks_keep_margin && std::ranges::count(STALE, error) > 0);
}

void TransactionalProducer::restart_as(std::string transactional_id) {
    id_ = std::move(transactional_id);
    has_kip_890_ = rng_.one_in(2);
    timeout_ms_ = rng_.one_in(2) ? 1'500 : 6'000;
    adopt({});
    disconnect();
    draw_versions(leader_);
}

void TransactionalProducer::draw_versions(KafkaConnection& connection) const {
    using namespace kafka_wire;
    const auto draw = [&](const kafka_wire::Api& api, int oldest, int kip_890) {
        connection.draw_version(api, has_kip_890_ ? kip_890 : oldest,
                                has_kip_890_ ? kip_890 : kip_890 - 1);
    };
    draw(api::PRODUCE, PRODUCE_VERSION_OF_ZSTD, PRODUCE_KIP_890_SINCE);
    draw(api::TXN_OFFSET_COMMIT, TXN_MEMBERSHIP_SINCE, TXN_OFFSET_COMMIT_KIP_890_SINCE);
    draw(api::END_TXN, 0, END_TXN_KIP_890_SINCE);
    connection.draw_version(kafka_wire::api::INIT_PRODUCER_ID, 3, 5);
}

Result<void> TransactionalProducer::initialize(Fiber& fiber) {
    const kafka_wire::InitProducerIdRequest request{id_, timeout_ms_, producer_.id,
                                                    producer_.producer_epoch};
    has_abandoned_request_ = false;
    const auto given = MORTAR_TRY(send_until_decided(fiber, request));
    adopt({given.producer_id, given.producer_epoch});
    return {};
}

void TransactionalProducer::adopt(kafka_wire::Producer producer) {
    producer_ = producer;
    next_sequences_.clear();
    added_.clear();
}

Result<kafka_wire::ProduceRequest> TransactionalProducer::prepare(Fiber& fiber,
                                                                  const Outputs& outputs) {
    kafka_wire::AddPartitionsToTxnRequest addition{{id_, producer_}};
    kafka_wire::ProduceRequest request{.transactional_id = id_, .acks = -1, .timeout_ms = 3'000};
    for (const auto& [partition, records] : outputs) {
        const auto& [topic, index] = partition;
        if (added_.insert(partition).second)
            kafka_wire::add_partition(addition.topics, topic, index);
        kafka_wire::Batch batch{producer_.id, producer_.producer_epoch, next_sequences_[partition],
                                records};
        batch.is_transactional = true;
        if (rng_.one_in(8)) batch.codec = static_cast<kafka_wire::Codec>(rng_.between(1, 4));
        next_sequences_[partition] += static_cast<std::int32_t>(records.size());
        kafka_wire::add_partition(request.topics, topic, {index, kafka_wire::encode_batch(batch)});
    }
    if (!has_kip_890_ && !addition.topics.empty()) MORTAR_TRY(send_until_decided(fiber, addition));
    return request;
}

Result<void> TransactionalProducer::produce(Fiber& fiber,
                                            const kafka_wire::ProduceRequest& request) {
    MORTAR_TRY(send_until_decided(fiber, request));
    return {};
}

Result<void> TransactionalProducer::send_offset(Fiber& fiber, const kafka_wire::MemberClaim& member,
                                                PipelineInput next) {
    const kafka_wire::AddOffsetsToTxnRequest addition{{id_, producer_}, member.group};
    if (!has_kip_890_) MORTAR_TRY(send_until_decided(fiber, addition));
    kafka_wire::TxnOffsetCommitRequest request{{id_, producer_}, member};
    kafka_wire::add_partition(
        request.topics, Pipeline::INPUT,
        {.index = next.task, .offset = next.offset, .metadata = next_value()});
    MORTAR_TRY(send_until_decided(fiber, request));
    return {};
}

Result<void> TransactionalProducer::end(Fiber& fiber, bool commits) {
    const auto response = MORTAR_TRY(send_until_decided(fiber, end_request(commits)));
    added_.clear();
    if (has_kip_890_) adopt(response.producer);
    return {};
}

}  // namespace mortar::sim
