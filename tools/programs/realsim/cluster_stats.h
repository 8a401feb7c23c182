// cluster_stats: what the leader says of topics, groups and followers over its admin server; asked when no fault is on.
// Errors:   NOT_FOUND: nobody leads; CONNECTION_REFUSED ..: what the admin servers answered.
// Source:   contract 5 (stats).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/base/checker.h"

namespace mortar::realsim {

struct GroupStats {
    sim::GroupView view;  // what the checkers want to know, as far as it is told
    std::uint64_t dead_letters = 0;
};

struct ClusterStats {
    std::size_t leader = 0;  // its place in admin_addresses
    LeaderEpoch leader_epoch;
    std::map<PartitionKey, Sequence> committed;
    std::vector<GroupStats> groups;
    // What is still under way, for people; empty: every group has settled everything, every follower has it.
    std::string unsettled;
    std::string behind;
};

Result<ClusterStats> read_cluster_stats(const std::vector<std::string>& admin_addresses);

}  // namespace mortar::realsim
