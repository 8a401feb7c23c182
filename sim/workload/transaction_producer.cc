#include "sim/workload/transaction_producer.h"

#include <algorithm>

namespace mortar::sim {

template <class Request>
Result<typename Request::Response> TransactionalProducer::send_until_decided(
    Fiber& fiber, const Request& request) {
    typename Request::Response response;
    const auto call = [&]() -> Result<std::int16_t> {
        response = MORTAR_TRY(leader_.call(fiber, request));
        if (faults_on() && rng_.one_in(60))
            return make_error(ErrorCode::CONNECTION_CLOSED, "the response is lost");
        return kafka_wire::first_error_in(response);
    };
    const std::int16_t error = MORTAR_TRY(ask(fiber, Request::API.name, call));
    if (is_fencing(error)) return make_error(FENCED);
    MORTAR_TRY(check(Request::API.name, error));
    return response;
}

bool TransactionalProducer::is_fencing(std::int16_t error) const {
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
    using kafka_wire::EndTxn, kafka_wire::Produce, kafka_wire::TxnOffsetCommit;
    const auto draw = [&](const kafka_wire::Api& api, int oldest, int kip_890) {
        connection.draw_version(api, has_kip_890_ ? kip_890 : oldest,
                                has_kip_890_ ? kip_890 : kip_890 - 1);
    };
    draw(Produce::API, kafka_wire::PRODUCE_VERSION_OF_ZSTD, Produce::KIP_890_SINCE);
    draw(TxnOffsetCommit::API, TxnOffsetCommit::MEMBERSHIP_SINCE, TxnOffsetCommit::KIP_890_SINCE);
    draw(EndTxn::API, 0, EndTxn::KIP_890_SINCE);
    connection.draw_version(kafka_wire::InitProducerId::API, 3, 5);
}

Result<void> TransactionalProducer::initialize(Fiber& fiber) {
    const kafka_wire::InitProducerId request{id_, timeout_ms_, producer_};
    has_abandoned_request_ = false;
    const auto given = MORTAR_TRY(send_until_decided(fiber, request));
    adopt({given.producer_id, given.producer_epoch});
    return {};
}

void TransactionalProducer::adopt(kafka_wire::ProducerEpoch producer) {
    producer_ = producer;
    next_sequences_.clear();
    added_.clear();
}

Result<kafka_wire::Produce> TransactionalProducer::prepare(Fiber& fiber, const Outputs& outputs) {
    kafka_wire::AddPartitionsToTxn addition{id_, producer_};
    kafka_wire::Produce request{.timeout_ms = 3'000, .transactional_id = id_};
    for (const auto& [partition, records] : outputs) {
        const auto& [topic, index] = partition;
        if (added_.insert(partition).second)
            kafka_wire::add_partition(addition.topics, topic, index);
        kafka_wire::Batch batch{producer_.id, producer_.epoch, next_sequences_[partition], records};
        batch.is_transactional = true;
        if (rng_.one_in(8)) batch.codec = static_cast<kafka_wire::Codec>(rng_.between(1, 4));
        next_sequences_[partition] += static_cast<std::int32_t>(records.size());
        kafka_wire::add_partition(request.topics, topic, {index, kafka_wire::encode_batch(batch)});
    }
    if (!has_kip_890_ && !addition.topics.empty()) MORTAR_TRY(send_until_decided(fiber, addition));
    return request;
}

Result<void> TransactionalProducer::produce(Fiber& fiber, const kafka_wire::Produce& request) {
    MORTAR_TRY(send_until_decided(fiber, request));
    return {};
}

Result<void> TransactionalProducer::send_offset(Fiber& fiber, const kafka_wire::Membership& member,
                                                PipelineInput next) {
    const kafka_wire::AddOffsetsToTxn addition{id_, producer_, member.group};
    if (!has_kip_890_) MORTAR_TRY(send_until_decided(fiber, addition));
    kafka_wire::TxnOffsetCommit request{id_, producer_, member};
    kafka_wire::add_partition(request.topics, Pipeline::INPUT,
                              {next.task, next.offset, next_value()});
    MORTAR_TRY(send_until_decided(fiber, request));
    return {};
}

Result<void> TransactionalProducer::end(Fiber& fiber, bool commits) {
    const auto response = MORTAR_TRY(send_until_decided(fiber, end_request(commits)));
    added_.clear();
    if (has_kip_890_) adopt(response.next);
    return {};
}

}  // namespace mortar::sim
