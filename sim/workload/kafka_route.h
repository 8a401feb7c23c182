// KafkaRoute decides which broker a simulated Kafka client asks for the leader, by the rules of librdkafka and the Java client.
// The client asks the broker that it is connected to, whatever errors that one returns. Only when the connection fails does it
// try the other brokers of its latest Metadata, and only when all of those have failed does it return to its bootstrap list.
// Errors:   those of KafkaConnection and check_kafka_error. The caller passes every error of the client to on_error.
// Suspends: all that take Fiber&.
#pragma once

#include <string>
#include <vector>

#include "sim/workload/kafka_connection.h"

namespace mortar::sim {

// OK for NO_ERROR. Otherwise QUORUM_LOST if Kafka's clients would try again, or DAMAGED.
Result<void> check_kafka_error(const char* api, kafka_wire::Code error);

class KafkaRoute {
  public:
    KafkaRoute(Rng& rng, std::size_t broker_count) : rng_(rng), broker_count_(broker_count) {}

    // Connects to the broker that the client would send its next Metadata request to.
    Result<void> connect_to_any(Fiber& fiber, KafkaConnection& connection);
    // Connects to the leader of the topic's first partition.
    Result<void> connect_to_leader(Fiber& fiber, KafkaConnection& connection,
                                   const std::string& topic);
    Result<void> connect_to_coordinator(Fiber& fiber, KafkaConnection& connection,
                                        const std::string& group);
    void on_error(const Error& error);

    // The steps of connect_to_leader, for a caller that examines the response itself.
    Result<kafka_wire::MetadataResponse> ask_metadata(
        Fiber& fiber, KafkaConnection& connection,
        std::vector<kafka_wire::MetadataRequest::Topic> topics);
    Result<void> connect_to_node(Fiber& fiber, KafkaConnection& connection,
                                 const kafka_wire::MetadataResponse& metadata,
                                 std::int32_t node_id);

  private:
    Result<void> connect(Fiber& fiber, KafkaConnection& connection, const std::string& address);
    std::string choose_broker();

    Rng& rng_;
    std::size_t broker_count_;
    std::string connected_;           // empty after its connection has failed
    std::vector<std::string> known_;  // the brokers that have not failed since they were learned
};

}  // namespace mortar::sim
