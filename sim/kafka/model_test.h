// The Kafka model test: random requests of every served API go to a new cluster, with random tokens and versions, while leaders
// change. A model that shares no logic with the broker predicts each response and deadline.
#pragma once

#include "sim/drill/drills.h"

namespace mortar::sim {

inline constexpr int KAFKA_MODEL_CHECKER = 85;

// number: the value of the parameter "kafka_model", from 1. Returns the number of checks.
Result<std::uint64_t> run_kafka_model_test(std::uint64_t number, const DrillScene& scene);

}  // namespace mortar::sim
