// LeaderTerm is what every service of a leader, of either protocol, knows of the term in which it runs.
#pragma once

#include <functional>

#include "core/base/ids.h"
#include "core/base/result.h"

namespace mortar {

struct LeaderTerm {
    LeaderEpoch leader_epoch = {};
    // Peers can repair a corrupt replica, so a request that needs it may be retried.
    bool has_peers = false;
    // Without the lease nothing may be served, because another leader may know better.
    std::function<Result<void>()> check_lease = [] { return Result<void>(); };
    // After a restore, a partition whose last record is of this epoch or an earlier one may have lost later ones. 0 without.
    LeaderEpoch restored_epoch = {};
};

}  // namespace mortar
