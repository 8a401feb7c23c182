// ClusterWatch shows the checkers of a RunState what its brokers send, store and report. It adds the checkers that need these taps.
// The main run and each script's cluster have one. Its owner installs the hooks of the network, and tells it of deaths and damage.
#pragma once

#include "sim/checkers/disk_checkers.h"
#include "sim/observe/disk_watch.h"
#include "sim/observe/wire_watch.h"
#include "sim/state/corruption_watch.h"
#include "sim/state/leader_watch.h"

namespace mortar::sim {

class ClusterWatch {
  public:
    // Each may be empty, and is called after the checkers.
    struct Events {
        std::function<void(const PeerFrameSent&)> on_peer_frame = nullptr;
        std::function<void(BrokerNode&, const DiskOperation&)> on_disk = nullptr;
        // The crash that the run's options plan has happened.
        std::function<void(SimNode&)> on_crashed = nullptr;
    };

    ClusterWatch(RunState& state, Watched watched, Events events);
    ~ClusterWatch();
    ClusterWatch(const ClusterWatch&) = delete;
    ClusterWatch& operator=(const ClusterWatch&) = delete;

    WireWatch& wire() { return wire_; }
    DiskWatch& disk(std::size_t broker) { return *disks_[broker]; }
    LeaderWatch& leaders() { return leaders_; }
    CorruptionWatch& corruptions() { return corruptions_; }
    // Those that judge each broker's disk on its own.
    const std::vector<DiskChecker*>& disk_checkers() const { return disk_checkers_; }

    // Shows the present state of replicas, groups and logs.
    void look();
    // Call it when no fiber is ready to run.
    void on_idle();
    // The node has died. Its broker's catalog is read for the last time, if it has not been dropped yet.
    void on_down(BrokerNode& broker);
    void after_broker_dropped();

  private:
    static void dispatch_alarm(const void* log, Alarm alarm, std::string_view detail);
    void add_checkers(bool has_outside_clients);
    void add_disk_checker(std::unique_ptr<DiskChecker> checker);
    void watch_disk(BrokerNode& broker);
    void on_alarm(BrokerNode& broker, Alarm alarm, std::string_view detail);
    void on_disk(BrokerNode& broker, const DiskOperation& done);
    void on_rewritten(std::size_t broker, const std::string& path);

    RunState& state_;
    Watched watched_;
    Events events_;
    LeaderWatch leaders_{state_, watched_};
    WireWatch wire_;
    CorruptionWatch corruptions_{state_};
    std::vector<std::unique_ptr<DiskWatch>> disks_;  // by broker
    std::vector<DiskChecker*> disk_checkers_;
};

}  // namespace mortar::sim
