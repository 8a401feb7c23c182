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
            if (rng_.one_in(3)) return;
            const Duration delay = microseconds(rng_.one_in(2) ? 0 : rng_.between(0, 30'000));
            state_.world.after(delay, [this, leader, next] { strike(leader, next); });
        });
        return {};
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
