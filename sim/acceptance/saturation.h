// Saturation: on a new cluster with scaled-down links and disks, native clients offer more than those carry, without a pause.
// Retention must keep its limit meanwhile, at a cost that follows the traffic, and health must tell when it cannot.
#pragma once

#include "sim/drill/drills.h"

namespace mortar::sim {

inline constexpr int SATURATION_CHECKER = 76;

// number: the value of the parameter "saturation", from 1. Returns the number of checks.
Result<std::uint64_t> run_saturation(std::uint64_t number, const DrillScene& scene);

}  // namespace mortar::sim
