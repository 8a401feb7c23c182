// Releases installs older and newer releases on the brokers of a run, as far as their storage format allows it.
#pragma once

#include "sim/run/run_state.h"
#include "sim/run/supervisor.h"

namespace mortar::sim {

class Releases {
  public:
    Releases(RunState& state, Supervisor& supervisor) : state_(state), supervisor_(supervisor) {}

    // asked: 1 for an older release, 2 for the newest. It takes effect at the broker's next start.
    void install(BrokerNode& broker, std::uint64_t asked);
    // Restarts those that run an older release. There is no way back afterwards.
    void upgrade_all();

  private:
    RunState& state_;
    Supervisor& supervisor_;
    bool is_final_ = false;
    std::uint64_t rollback_count_ = 0;
};

}  // namespace mortar::sim
