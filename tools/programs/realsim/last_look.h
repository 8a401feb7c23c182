// last_look: what the checkers make of all data folders once every broker has stopped.
// Shape:     each log of the stats is read on each broker by the checkers' own reader; then come the groups and the end.
// Source:    design 6 (checkers 2, 3, 5, 9, 19).
#pragma once

#include "sim/base/checker.h"
#include "tools/programs/realsim/cluster_stats.h"
#include "tools/programs/realsim/real_broker.h"

namespace mortar::realsim {

// stats: of the moment when every group had settled everything; groups: those that must have.
void look_at_the_data(const RealBroker::All& brokers, const ClusterStats& stats,
                      const std::vector<std::string>& groups,
                      std::vector<std::unique_ptr<sim::Checker>>& checkers);

// How many dead letters each group has, by the logs of one broker.
std::map<GroupId, std::uint64_t> count_letters(RealBroker& broker, const ClusterStats& stats);

}  // namespace mortar::realsim
