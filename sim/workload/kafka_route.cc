#include "sim/workload/kafka_route.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/base/kafka_codec.h"

namespace mortar::sim {

Result<void> check_kafka_error(const char* api, kafka_wire::Code error) {
    constexpr kafka_wire::Code RETRIABLE[] = {
        kafka_wire::UNKNOWN_TOPIC_OR_PARTITION,
        kafka_wire::LEADER_NOT_AVAILABLE,
        kafka_wire::NOT_LEADER_OR_FOLLOWER,
        kafka_wire::REQUEST_TIMED_OUT,
        kafka_wire::COORDINATOR_LOAD_IN_PROGRESS,
        kafka_wire::COORDINATOR_NOT_AVAILABLE,
        kafka_wire::NOT_COORDINATOR,
        kafka_wire::NOT_ENOUGH_REPLICAS,
        kafka_wire::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        kafka_wire::NOT_CONTROLLER,
        kafka_wire::KAFKA_STORAGE_ERROR,
        kafka_wire::Code{78},  // OFFSET_NOT_AVAILABLE
        kafka_wire::UNKNOWN_TOPIC_ID,
    };
    if (error == kafka_wire::NO_ERROR) return {};
    const bool is_retriable = std::ranges::count(RETRIABLE, error) != 0;
    return make_error(is_retriable ? ErrorCode::QUORUM_LOST : ErrorCode::DAMAGED,
                      fmt::format("{} gets Kafka error {}", api, error));
}

Result<void> KafkaRoute::connect_to_any(Fiber& fiber, KafkaConnection& connection) {
    return connect(fiber, connection, choose_broker());
}

Result<void> KafkaRoute::connect_to_leader(Fiber& fiber, KafkaConnection& connection,
                                           const std::string& topic) {
    MORTAR_TRY(connect_to_any(fiber, connection));
    const auto metadata = MORTAR_TRY(ask_metadata(fiber, connection, {{topic}}));
    MORTAR_TRY(check_kafka_error("Metadata", metadata.topics.at(0).code));
    const kafka_wire::MetadataResponse::Partition& first = metadata.topics.at(0).partitions.at(0);
    MORTAR_TRY(check_kafka_error("Metadata", first.code));
    return connect_to_node(fiber, connection, metadata, first.leader);
}

Result<void> KafkaRoute::connect_to_coordinator(Fiber& fiber, KafkaConnection& connection,
                                                const std::string& group) {
    MORTAR_TRY(connect_to_any(fiber, connection));
    // Real clients refresh their metadata when they look for a coordinator.
    MORTAR_TRY(ask_metadata(fiber, connection, {}));
    const auto found =
        MORTAR_TRY(connection.call(fiber, kafka_wire::FindCoordinatorRequest{{group}}))
            .coordinators.at(0);
    MORTAR_TRY(check_kafka_error("FindCoordinator", found.status.code));
    return connect(fiber, connection, kafka_wire::address_of(found.broker));
}

// An error code in a response leaves a real client's connection open.
void KafkaRoute::on_error(const Error& error) {
    if (error.code == ErrorCode::QUORUM_LOST) return;
    std::erase(known_, connected_);
    connected_.clear();
}

Result<kafka_wire::MetadataResponse> KafkaRoute::ask_metadata(
    Fiber& fiber, KafkaConnection& connection,
    std::vector<kafka_wire::MetadataRequest::Topic> topics) {
    auto metadata =
        MORTAR_TRY(connection.call(fiber, kafka_wire::MetadataRequest{std::move(topics), false}));
    known_.clear();
    for (const kafka_wire::BrokerAddress& broker : metadata.brokers)
        known_.push_back(kafka_wire::address_of(broker));
    // Real clients stop using a broker that Metadata no longer lists.
    if (std::ranges::count(known_, connected_) == 0) connected_.clear();
    return metadata;
}

Result<void> KafkaRoute::connect_to_node(Fiber& fiber, KafkaConnection& connection,
                                         const kafka_wire::MetadataResponse& metadata,
                                         std::int32_t node_id) {
    for (const kafka_wire::BrokerAddress& broker : metadata.brokers) {
        if (broker.node_id == node_id)
            return connect(fiber, connection, kafka_wire::address_of(broker));
    }
    return make_error(ErrorCode::QUORUM_LOST, "Metadata lacks the leader's address");
}

Result<void> KafkaRoute::connect(Fiber& fiber, KafkaConnection& connection,
                                 const std::string& address) {
    connected_ = address;
    return connection.open(fiber, address);
}

std::string KafkaRoute::choose_broker() {
    if (!connected_.empty()) return connected_;
    if (known_.empty()) {
        for (std::size_t i = 0; i < broker_count_; ++i)
            known_.push_back(kafka_address(i, broker_count_));
    }
    return known_[rng_.below(known_.size())];
}

}  // namespace mortar::sim
