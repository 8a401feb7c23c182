// bitrot: the corruption that other fault families combine with their own faults.
#pragma once

#include "nemesis/nemesis.h"

namespace mortar::sim {

// Flips a bit in the last durable record of the node's metadata log. Only for the run's victim. False when there is no record,
// or when another broker is blank.
bool rot_metadata_tail(const FaultScene& scene, SimNode& node);

}  // namespace mortar::sim
