// Strikes just after a leader has saved a step of a change of the members, when few or none of the others have. That moment is too short
// for random faults to meet it often.
#include "nemesis/paths.h"
#include "sim/workload/episode.h"

namespace mortar::sim {
namespace {

class StepFaultEpisode final : public Episode {
  public:
    explicit StepFaultEpisode(RunState& state) : Episode(state, "step-faults") {}

  private:
    Result<void> run(Fiber&) override {
        state_.view.members->set_on_step([this](std::size_t leader, const ClusterMembership& next) {
            if (const BrokerSet minority = draw_staying_minority(leader, next);
                minority.any() && !rng_.one_in(3))
                return state_.world.after({}, [this, minority] { keep_away(minority); });
            if (rng_.one_in(3)) return;
            const Duration delay = microseconds(rng_.one_in(2) ? 0 : rng_.between(0, 30'000));
            state_.world.after(delay, [this, leader, next] { strike(leader, next); });
        });
        return {};
    }

    // If the next step removes one of an odd number of voters: as many of the others as the present voters can do without, which is one
    // more than the next ones can. Otherwise nobody.
    BrokerSet draw_staying_minority(std::size_t leader, const ClusterMembership& next) {
        std::vector<std::size_t> staying;
        bool removes_follower = false;
        for (const ClusterMember& member : next.members) {
            const std::size_t broker = member.node_id.value - 1U;
            if (broker == leader || !member.is_voter) continue;
            removes_follower = removes_follower || member.is_leaving;
            if (!member.is_leaving) staying.push_back(broker);
        }
        const std::size_t count = next.voters().size();
        BrokerSet minority;
        if (!removes_follower || !next.learners().empty() || count % 2 == 0 ||
            staying.size() < count / 2)
            return minority;
        while (minority.count() < count / 2)
            minority.set(staying[rng_.below(staying.size())]);
        return minority;
    }

    // For longer than most step intervals.
    void keep_away(BrokerSet victims) {
        if (!faults_on()) return;
        MORTAR_SOMETIMES(true, "members: only the present voters keep their majority");
        const Duration duration = std::min(milliseconds(rng_.between(1'500, 4'000)),
                                           state_.faults_end - state_.world.now());
        for (const auto& broker : state_.brokers) {
            SimNode& node = broker->node();
            if (!victims[broker->index()] || !node.alive()) continue;
            node.power_loss({});
            on_death_(node, duration);
        }
    }

    void strike(std::size_t leader, const ClusterMembership& next) {
        if (!faults_on()) return;
        MORTAR_SOMETIMES(true, "members: a fault strikes a step");
        switch (rng_.below(6)) {
            case 0:
                return crash(first_brokers(state_.brokers.size()));
            case 1:
            case 2:
                return crash(BrokerSet().set(leader));
            case 3:
                return split(BrokerSet().set(leader).set(rng_.below(state_.brokers.size())));
            default:
                return split(old_brokers(next));
        }
    }

    // Those that leave or have left, or else the founders.
    BrokerSet old_brokers(const ClusterMembership& next) const {
        BrokerSet old = broker_set(next.removed);
        for (const ClusterMember& member : next.members)
            old[member.node_id.value - 1U] = member.is_leaving;
        return old.any() ? old : first_brokers(state_.params["nodes"]);
    }

    void crash(BrokerSet victims) {
        for (const auto& broker : state_.brokers) {
            SimNode& node = broker->node();
            if (!victims[broker->index()] || !node.alive()) continue;
            if (rng_.one_in(2)) {
                node.kill();
            } else {
                node.power_loss({});
            }
            on_death_(node, draw_duration());
        }
    }

    void split(BrokerSet side) {
        Ways ways;
        for (const auto& one : state_.brokers) {
            for (const auto& other : state_.brokers) {
                if (side[one->index()] && !side[other->index()])
                    add_ways(ways, one->node(), {&other->node()}, Direction::BOTH);
            }
        }
        break_ways(state_.world, ways, {.is_blocked = true, .latency = {}}, draw_duration());
    }

    Duration draw_duration() {
        return std::min(milliseconds(rng_.between(20, 3'000)),
                        state_.faults_end - state_.world.now());
    }
};

}  // namespace

std::unique_ptr<Episode> make_step_fault_episode(RunState& state) {
    return std::make_unique<StepFaultEpisode>(state);
}

}  // namespace mortar::sim
