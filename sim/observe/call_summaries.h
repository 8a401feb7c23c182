// Reduces Kafka requests and responses to the calls of sim/base/kafka_calls.h.
#pragma once

#include "sim/base/kafka_calls.h"
#include "sim/base/kafka_consumer_messages.h"
#include "sim/base/kafka_messages.h"
#include "sim/base/kafka_transaction_messages.h"

namespace mortar::sim {

using CallSummary = std::optional<AnyKafkaCall>;

CallSummary summarize(const kafka_wire::JoinGroup& request, int version);
CallSummary summarize(const kafka_wire::SyncGroup& request, int version);
CallSummary summarize(const kafka_wire::Heartbeat& request, int version);
CallSummary summarize(const kafka_wire::OffsetCommit& request, int version);
CallSummary summarize(const kafka_wire::LeaveGroup& request, int version);
CallSummary summarize(const kafka_wire::ConsumerGroupHeartbeat& request, int version);
CallSummary summarize(const kafka_wire::InitProducerId& request, int version);
CallSummary summarize(const kafka_wire::AddPartitionsToTxn& request, int version);
CallSummary summarize(const kafka_wire::AddOffsetsToTxn& request, int version);
CallSummary summarize(const kafka_wire::TxnOffsetCommit& request, int version);
CallSummary summarize(const kafka_wire::EndTxn& request, int version);
CallSummary summarize(const kafka_wire::Produce& request, int version);
template <class Request>
CallSummary summarize(const Request&, int) {
    return std::nullopt;
}

// These add what a response gives, besides its error.
void add_result(AnyKafkaCall& call, const kafka_wire::JoinGroup::Response& response);
void add_result(AnyKafkaCall& call, const kafka_wire::SyncGroup::Response& response);
void add_result(AnyKafkaCall& call, const kafka_wire::ConsumerGroupHeartbeat::Response& response);
void add_result(AnyKafkaCall& call, const kafka_wire::InitProducerId::Response& response);
void add_result(AnyKafkaCall& call, const kafka_wire::EndTxn::Response& response);
template <class Response>
void add_result(AnyKafkaCall&, const Response&) {}

inline KafkaCall& common_part(AnyKafkaCall& call) {
    return std::visit([](KafkaCall& each) -> KafkaCall& { return each; }, call);
}

}  // namespace mortar::sim
