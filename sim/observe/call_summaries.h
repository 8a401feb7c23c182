// Reduces Kafka requests and responses to the calls of sim/base/kafka_calls.h.
#pragma once

#include "sim/base/kafka_calls.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim {

using CallSummary = std::optional<AnyKafkaCall>;

CallSummary summarize(const kafka_wire::JoinGroupRequest& request, int version);
CallSummary summarize(const kafka_wire::SyncGroupRequest& request, int version);
CallSummary summarize(const kafka_wire::HeartbeatRequest& request, int version);
CallSummary summarize(const kafka_wire::OffsetCommitRequest& request, int version);
CallSummary summarize(const kafka_wire::LeaveGroupRequest& request, int version);
CallSummary summarize(const kafka_wire::ConsumerGroupHeartbeatRequest& request, int version);
CallSummary summarize(const kafka_wire::InitProducerIdRequest& request, int version);
CallSummary summarize(const kafka_wire::AddPartitionsToTxnRequest& request, int version);
CallSummary summarize(const kafka_wire::AddOffsetsToTxnRequest& request, int version);
CallSummary summarize(const kafka_wire::TxnOffsetCommitRequest& request, int version);
CallSummary summarize(const kafka_wire::EndTxnRequest& request, int version);
CallSummary summarize(const kafka_wire::ProduceRequest& request, int version);
template <class Request>
CallSummary summarize(const Request&, int) {
    return std::nullopt;
}

// These add what a response gives, besides its error.
void add_result(AnyKafkaCall& call, const kafka_wire::JoinGroupResponse& response);
void add_result(AnyKafkaCall& call, const kafka_wire::SyncGroupResponse& response);
void add_result(AnyKafkaCall& call, const kafka_wire::ConsumerGroupHeartbeatResponse& response);
void add_result(AnyKafkaCall& call, const kafka_wire::InitProducerIdResponse& response);
void add_result(AnyKafkaCall& call, const kafka_wire::EndTxnResponse& response);
template <class Response>
void add_result(AnyKafkaCall&, const Response&) {}

inline KafkaCall& common_part(AnyKafkaCall& call) {
    return std::visit([](KafkaCall& each) -> KafkaCall& { return each; }, call);
}

}  // namespace mortar::sim
