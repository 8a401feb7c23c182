// Availability trials, after the liveness mode of TigerBeetle's simulator. Each gives a new cluster steady native and Kafka
// clients, and then faults that never heal. The availability checker judges the clients while the faults last.
#pragma once

#include "sim/drill/drills.h"

namespace mortar::sim {

inline constexpr int AVAILABILITY_CHECKER = 77;

// number: the value of the parameter "availability", from 1. Returns the number of checks that were made during a fault.
Result<std::uint64_t> run_availability_trial(std::uint64_t number, const DrillScene& scene);

}  // namespace mortar::sim
