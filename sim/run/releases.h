// Releases installs older and newer releases on the brokers of a run, as far as their storage format allows it.
#pragma once

#include "sim/run/supervisor.h"
#include "sim/state/run_state.h"

namespace mortar::sim {

class Releases {
  public:
    Releases(RunState& state, Supervisor& supervisor) : state_(state), supervisor_(supervisor) {}

    // asked: 1 for an older release, 2 for the newest. It takes effect at the broker's next start.
    void install(BrokerNode& broker, std::uint64_t asked);
    // Restarts those that run an older release. Afterwards only those return that can store the run's last format.
    void upgrade_all();

  private:
    struct Versions {
        unsigned oldest;
        unsigned count;
    };
    // The peer protocols of the older releases that can read what the cluster may have stored by now.
    Versions older_versions() const;

    RunState& state_;
    Supervisor& supervisor_;
    bool is_final_ = false;
    std::uint64_t rollback_count_ = 0;
};

}  // namespace mortar::sim
