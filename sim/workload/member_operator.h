// MemberOperator adds, removes and replaces brokers while the faults last, as docs/changing-nodes.md describes it. It also makes an
// operator's mistakes, and destroys removed disks as soon as a change is reported as done.
// When it ends, every broker that is not a member has been retired.
#pragma once

#include "sim/checkers/member_checker.h"
#include "sim/checkers/member_report_checker.h"
#include "sim/workload/episode.h"

namespace mortar::sim {

class MemberOperator final : public Episode {
  public:
    // It is called for a broker that has no power.
    using DestroyDisk = std::function<void(BrokerNode&)>;

    // Its first change waits for as long as is_held_back is true.
    MemberOperator(RunState& state, DestroyDisk destroy_disk, std::function<bool()> is_held_back);
    ~MemberOperator() override { kill(); }

  private:
    Result<void> run(Fiber& fiber) override;
    Result<MembershipReport> send(Fiber& fiber, const wire::Manage& request);
    Result<MembershipReport> send_once(Fiber& fiber, const wire::Manage& request);
    // Until the change has begun or is refused.
    Result<void> request(Fiber& fiber, const MembershipChange& change);
    Result<ClusterMembership> await_done(Fiber& fiber);
    MembershipChange draw_change(const ClusterMembership& current);
    MembershipChange draw_interference(const ClusterMembership& current);
    std::vector<NodeId> unused_spares(const ClusterMembership& current) const;
    void on_done(const ClusterMembership& current);
    void dispose_of(BrokerNode& removed, bool may_return);
    void cut_power(BrokerNode& broker, Duration back_after);

    DestroyDisk destroy_disk_;
    std::function<bool()> is_held_back_;
    MemberChecker& checker_;
    MemberReportChecker& reports_;
    client::Link link_;
    MonoTime deadline_;
    std::uint32_t done_version_ = 0;
};

}  // namespace mortar::sim
