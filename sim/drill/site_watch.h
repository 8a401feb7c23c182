// SiteWatch puts a scripted test's own cluster under the main checkers that judge messages: acknowledgements against the disks,
// duplicates, leases, elections, ownership, credit and fencing. Those that read whole logs need the run's faults, and stay out.
// Scripts may exceed the fault budget. From the first disk that is corrupted, replaced or edited, only the frames are checked.
#pragma once

#include "sim/drill/drill_cluster.h"
#include "sim/observe/wire_watch.h"

namespace mortar::sim {

class SiteWatch {
  public:
    SiteWatch(SimWorld& world, const DrillCluster::Brokers& brokers);
    ~SiteWatch();
    SiteWatch(const SiteWatch&) = delete;
    SiteWatch& operator=(const SiteWatch&) = delete;

    void on_disk_edited();
    // An error that describes the first violation.
    Result<void> verdict() const;

  private:
    void on_send(const SendInfo& send, ByteSpan bytes);
    void view_replicas();

    SimWorld& world_;
    const DrillCluster::Brokers& brokers_;
    Violations violations_{[this] { return world_.now(); }};
    WorldView view_;
    std::vector<std::unique_ptr<Checker>> checkers_;
    WireWatch wire_{world_, brokers_, view_, checkers_, {[this] { view_replicas(); }}};
    std::vector<ReplicaView> replicas_;
    std::uint64_t start_count_ = 0;  // of all brokers
    LeaderEpoch newest_epoch_;
    bool is_edited_ = false;
};

}  // namespace mortar::sim
