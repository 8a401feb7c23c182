#include "sim/availability/member_trial.h"

#include <fmt/format.h>

#include "core/base/assert.h"

namespace mortar::sim {
namespace {

class MemberTrial {
  public:
    explicit MemberTrial(WatchedCluster& watched)
        : watched_(watched), cluster_(watched.cluster()), rng_(cluster_.rng()) {}

    Result<void> run() {
        BrokerNode& leader = *MORTAR_TRY(cluster_.await_leader(PAUSE_MAX));
        BrokerNode& one = rng_.one_in(2) ? leader : cluster_.draw_other(leader);
        const std::vector<BrokerNode*> founders = present_brokers(cluster_.brokers());
        if (rng_.one_in(3)) {
            watched_.kill(one);
            MORTAR_TRY(watched_.watch(PAUSE_MAX));
            MORTAR_TRY(begin(1, {&one}));
        } else {
            if (founders.size() == 5) {
                MORTAR_TRY(begin(0, {&one, &cluster_.draw_other(one)}));
            } else {
                MORTAR_TRY(rng_.one_in(2) ? begin(3, founders) : begin(2, {}));
            }
            MORTAR_TRY(kill_leader_during_a_step());
        }
        MORTAR_TRY(watched_.watch_until("the change is done", [this] { return is_done(); }));
        if (change_.removed.size() == founders.size()) {
            MORTAR_SOMETIMES(true, "availability: new clients know only removed brokers");
            MORTAR_TRY(
                watched_.add_traffic({"late", ClientProtocol::KAFKA, ClientProtocol::NATIVE}));
        }
        for (const NodeId removed : change_.removed) {
            BrokerNode& broker = *cluster_.brokers()[removed.value - 1U];
            if (broker.node().alive()) watched_.kill(broker);
            broker.is_retired = true;
        }
        return {};
    }

  private:
    Result<void> begin(std::size_t added_count, const std::vector<BrokerNode*>& removed) {
        for (const auto& spare : cluster_.brokers()) {
            if (!spare->is_retired || change_.added.size() == added_count) continue;
            spare->is_retired = false;
            cluster_.start(*spare);
            change_.added.push_back(added_member(spare->node_id()));
        }
        for (const BrokerNode* broker : removed)
            change_.removed.push_back(broker->node_id());
        cluster_.tell(
            fmt::format("a change adds {} and removes {} brokers", added_count, removed.size()));
        return cluster_.manage("",
                               {.action = wire::ManageAction::CHANGE_MEMBERS, .members = change_});
    }

    // The first step has made the change durable, so the next leader must continue it.
    Result<void> kill_leader_during_a_step() {
        const std::uint64_t step = 2 + rng_.below(change_.added.size() + change_.removed.size());
        std::optional<std::size_t> leader;
        watched_.voters().set_on_step([&](std::size_t broker, const ClusterMembership& next) {
            if (next.version == step) leader = broker;
        });
        const Result<void> reached = watched_.watch_until(
            "a step begins", [&] { return leader.has_value(); }, milliseconds(2));
        watched_.voters().set_on_step(nullptr);
        MORTAR_TRY(reached);
        BrokerNode& victim = *cluster_.brokers()[leader.value()];
        watched_.kill(victim);
        MORTAR_TRY(watched_.watch(PAUSE_MAX + seconds(1)));
        cluster_.start(victim);
        return {};
    }

    bool is_done() const {
        BrokerNode* leader = cluster_.leader();
        if (leader == nullptr) return false;
        const std::optional<MembershipReport> report = leader->broker()->node_status().members;
        return report && !report->progress.empty() && change_.is_part_of(report->membership) &&
               report->waiting_for.empty();
    }

    WatchedCluster& watched_;
    DrillCluster& cluster_;
    Rng& rng_;
    MembershipChange change_;
};

}  // namespace

Result<void> change_members_under_watch(WatchedCluster& watched) {
    return MemberTrial(watched).run();
}

}  // namespace mortar::sim
