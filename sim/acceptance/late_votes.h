// The step of the test of late votes that a regression script also takes.
#pragma once

#include "sim/drill/drill_cluster.h"

namespace mortar::sim {

inline constexpr const char* VOTED_TOPIC = "voted";

// The leader's APPEND waits in the network until its receiver has voted, and the INSTALL of the new leader does not arrive.
// log: the only partition of VOTED_TOPIC. producer: one that has not published to it.
// Returns whether the receiver got the record after all, because it won a split vote with the old leader's help.
Result<bool> append_after_a_vote(DrillCluster& cluster, PartitionKey log, ProducerId producer);

}  // namespace mortar::sim
