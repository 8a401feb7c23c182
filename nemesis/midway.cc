// midway: a leader is stopped halfway through work that it seldom does, so that its successor must finish that work. A leader that was
// only paused often gets the chance to lead again, with whatever it still has in memory.
#include "nemesis/midway.h"

#include <algorithm>

#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

// A trap strikes once, and a calm period ends it.
constexpr Duration LAID_EVERY = seconds(8);
constexpr std::int64_t STRIKE_DELAY_US_MAX = 2'000;  // what was just sent arrives, or is synced
// Longer than a lease and an election.
constexpr std::int64_t STOPPED_MS_MIN = 1'500;
constexpr std::int64_t STOPPED_MS_MAX = 2'500;
constexpr std::int64_t SUCCESSOR_MS_MAX = 2'000;

class MidwayTrap {
  public:
    MidwayTrap(const SimWorld& world, const Fault& fault)
        : world_(&world), victim_(fault.node), end_(fault.at + fault.duration), rng_(fault.draw) {}

    std::vector<Fault> operator()(Moment moment) {
        if (!std::ranges::contains(MIDWAY_EVENTS, *moment.begin()) || rng_.one_in(2)) return {};
        const MonoTime at =
            world_->now() + microseconds(rng_.one_in(2) ? 0 : rng_.between(0, STRIKE_DELAY_US_MAX));
        const Duration away = milliseconds(rng_.between(STOPPED_MS_MIN, STOPPED_MS_MAX));
        std::vector<Fault> faults;
        if (rng_.one_in(3)) {
            faults.push_back({at, "kill", victim_, away, rng_.next()});
        } else {
            faults.push_back({at, "pause", victim_, away, 0});
            const Duration successor_leads = milliseconds(rng_.between(0, SUCCESSOR_MS_MAX));
            faults.push_back(
                {at + away + successor_leads, "pause", std::string(LEADER_TARGET), away, 0});
        }
        std::erase_if(faults, [this](const Fault& each) { return each.at + each.duration > end_; });
        return faults;
    }

  private:
    const SimWorld* world_;
    std::string victim_;
    MonoTime end_;
    Rng rng_;
};

class Midway final : public Nemesis {
  public:
    std::string_view name() const override { return "midway"; }

    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        for (MonoTime at = parameters.begin; at < parameters.end; at = at + LAID_EVERY) {
            for (const std::string& broker : parameters.brokers)
                schedule.push_back({at, "midway", broker, parameters.end - at, rng.next()});
        }
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        scene.ambushes.lay_trap(node, name(), MidwayTrap(scene.world, fault));
        return node.alive();
    }
};

}  // namespace

const Nemesis& midway_nemesis() {
    static const Midway MIDWAY;
    return MIDWAY;
}

}  // namespace mortar::sim
