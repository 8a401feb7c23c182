// Kills the leader while a pass of compaction is running in any topic. Passes are too short for random faults to meet them often.
#include <algorithm>

#include "sim/workload/episode.h"

namespace mortar::sim {
namespace {

class InterruptionEpisode final : public Episode {
  public:
    explicit InterruptionEpisode(RunState& state) : Episode(state, "interrupter") {}

  private:
    Result<void> run(Fiber&) override {
        watch(2);
        return {};
    }

    // It runs between the steps of the world, where a node can be killed.
    void watch(int kills_left, Duration after = {}) {
        if (kills_left == 0) return;
        state_.world.after(after, [this, kills_left] {
            if (!faults_on()) return;
            const auto victim = std::ranges::find_if(state_.brokers, leads_a_pass);
            if (victim == state_.brokers.end()) return watch(kills_left, milliseconds(3));
            (*victim)->node().kill();
            on_death_((*victim)->node(), milliseconds(rng_.between(20, 1'000)));
            watch(kills_left - 1, seconds(8));
        });
    }

    static bool leads_a_pass(const std::unique_ptr<BrokerNode>& broker) {
        return broker->replica_view().is_leader &&
               std::ranges::any_of(broker->broker()->catalog().topics(), [](const auto& topic) {
                   return std::ranges::any_of(topic.second.compaction.partitions,
                                              &PartitionCompaction::is_pass_running);
               });
    }
};

}  // namespace

std::unique_ptr<Episode> make_interruption_episode(RunState& state) {
    return std::make_unique<InterruptionEpisode>(state);
}

}  // namespace mortar::sim
