// leader_watch: follows who leads, and shows the checkers the state of replicas, groups and logs.
#pragma once

#include "sim/observe/log_views.h"
#include "sim/state/run_state.h"

namespace mortar::sim {

// Only the cluster of the run counts towards the rare events that describe a run.
enum class Watched : std::uint8_t { RUN, SCRIPT };

class LeaderWatch {
  public:
    LeaderWatch(RunState& state, Watched watched)
        : state_(state),
          is_of_run_(watched == Watched::RUN),
          logs_(state.view, state.brokers, state.checkers) {}

    // Of several that think so the newest; a broker that is alone does once the run has seen it serve.
    BrokerNode* leader() const;
    // The leader at the last look; null if there was none, or it has gone down since.
    BrokerNode* seen_leader() const { return office_ ? office_->broker : nullptr; }
    bool has_had_leader() const { return is_followed_; }
    LogViews& logs() { return logs_; }

    void look();
    void view_replicas();
    void on_down(const BrokerNode& broker) {
        if (seen_leader() == &broker) office_.reset();
    }

  private:
    struct Office {
        BrokerNode* broker = nullptr;
        LeaderEpoch leader_epoch;
    };

    // Brokers of two releases serve, and one of them leads.
    bool is_mixed() const;
    void take_office(BrokerNode& broker, LeaderEpoch leader_epoch);

    RunState& state_;
    bool is_of_run_;
    LogViews logs_;
    std::vector<ReplicaView> replica_views_;  // kept for its memory
    std::optional<Office> office_;
    LeaderEpoch newest_epoch_;
    bool is_followed_ = false;  // some broker of a cluster has led
};

}  // namespace mortar::sim
