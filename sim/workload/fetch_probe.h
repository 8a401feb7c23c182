// FetchProbe is a Kafka connection to one broker that sends whatever Fetch it is given, one at a time, and follows no preferred replica.
// It connects when it is needed. The checkers judge its responses on the wire.
// Errors:   those of KafkaConnection, after which it is closed.
// Suspends: fetch.
#pragma once

#include "sim/workload/kafka_connection.h"

namespace mortar::sim {

class FetchProbe {
  public:
    struct Question {
        kafka_wire::FetchRequest request = {};
        std::int16_t version = 12;
    };
    // The numbers of partitions in a response.
    struct Outcome {
        std::size_t with_records = 0;
        std::size_t sent_away = 0;  // with a preferred replica
    };

    FetchProbe(SimNode& node, Rng& rng, std::string address)
        : node_(node), connection_(node, rng), address_(std::move(address)) {}

    Result<Outcome> fetch(Fiber& fiber, Question question);
    void close() { connection_.close(); }

  private:
    Result<Outcome> call(Fiber& fiber, Question question);

    SimNode& node_;
    KafkaConnection connection_;
    std::string address_;
};

}  // namespace mortar::sim
