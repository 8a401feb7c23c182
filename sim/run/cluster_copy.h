// ClusterCopy starts a second cluster on the run's object store while the faults last: from copies of the brokers' disks, or from
// the latest backup. It runs in step with the first, loses nodes, publishes, and may remove its messages. It stops with the faults.
// Invariant: neither deletes an object that the other needs (checker 153). A list of needs counts for its real seven days,
//            because a fault may stop a cluster, or set its clock back, for longer than a shorter one would.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "io-sim/sim_store.h"
#include "sim/drill/site.h"
#include "sim/state/run_state.h"

namespace mortar::sim {

class ClusterCopy {
  public:
    // Before the brokers start.
    explicit ClusterCopy(RunState& state);
    ~ClusterCopy();
    ClusterCopy(const ClusterCopy&) = delete;
    ClusterCopy& operator=(const ClusterCopy&) = delete;

    // Whether the code that runs at this moment is the copy's.
    bool is_running() const { return is_running_; }

  private:
    struct Deletion {
        std::string broker;
        std::string object;
    };

    void tick();
    void start();
    void stop();
    void clone_disks(Site& site);
    bool restore_backup(Site& site);
    void disturb(Site& site);
    Result<void> operate(Fiber& fiber, SimNode& node);
    void on_request(const StoreEvent& event);
    void judge_deletions(Site& site);

    RunState& state_;
    SimBucket& bucket_;
    SimBucket::Observer checkers_;
    Rng rng_;
    Duration lead_;                // of the run's time over the site's
    std::set<std::string> lists_;  // that the copy has stored
    // Since when each broker of the run must know of the copy.
    std::map<std::string, MonoTime> informed_at_;
    std::vector<Deletion> unjudged_;
    bool is_running_ = false;
    std::optional<Site> site_;
};

}  // namespace mortar::sim
