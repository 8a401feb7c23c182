// The availability trial in which brokers are added, removed and replaced, beside a dead broker or with a leader kill during a step.
#pragma once

#include "sim/availability/watched_cluster.h"

namespace mortar::sim {

inline constexpr std::uint64_t MEMBER_TRIAL_SPARE_COUNT = 3;

// The clients know only the founders.
Result<void> change_members_under_watch(WatchedCluster& watched);

}  // namespace mortar::sim
