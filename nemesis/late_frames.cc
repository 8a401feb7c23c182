// late-frames: what one broker sends to another on one connection is held back, while their other connections and the way back stay
// fast, as after a lost packet. Heartbeats then overtake records, a confirmation trails the records that it follows, and one follower
// learns of a commit long after the others.
#include <algorithm>
#include <iterator>

#include "nemesis/paths.h"

namespace mortar::sim {
namespace {

constexpr std::int64_t SPELL_MS_MAX = 3'000;
constexpr std::uint64_t LONG_HOLD_ONE_IN = 6;
constexpr std::int64_t GAP_US_MAX = 40'000;

void hold_one(SimWorld& world, const SimNode& from, const SimNode& to, MonoTime until,
              std::uint64_t draw) {
    std::vector<std::uint64_t> shared;
    std::ranges::set_intersection(world.network().connections(from.name()),
                                  world.network().connections(to.name()),
                                  std::back_inserter(shared));
    if (!shared.empty()) world.network().hold(shared[draw % shared.size()], from, until);
}

class LateFrames final : public Nemesis {
  public:
    std::string_view name() const override { return "late-frames"; }

    // A race is over within one round trip, so these faults last for about half of the time.
    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        for (MonoTime at = parameters.begin; at < parameters.end;) {
            const Duration duration =
                std::min(milliseconds(rng.between(1, SPELL_MS_MAX)), parameters.end - at);
            std::string node = draw_broker(parameters, rng);
            schedule.push_back({at, "late-frames", std::move(node), duration, rng.next()});
            at = at + duration + milliseconds(rng.between(1, SPELL_MS_MAX));
        }
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        Rng rng(fault.draw);
        const std::vector<SimNode*> others = other_brokers(scene, node);
        if (others.empty()) return false;
        // Followers say little to each other.
        SimNode* peer = scene.control.leader ? scene.control.leader() : nullptr;
        if (peer == nullptr || peer == &node) peer = others[rng.below(others.size())];
        SimWorld& world = scene.world;
        const auto hold = [&](MonoTime at, MonoTime until) {
            const bool is_outward = rng.one_in(2);
            world.at(at, [&world, from = is_outward ? &node : peer, to = is_outward ? peer : &node,
                          until, draw = rng.next()] { hold_one(world, *from, *to, until, draw); });
        };
        const MonoTime end = world.now() + fault.duration;
        if (rng.one_in(LONG_HOLD_ONE_IN)) {
            hold(world.now(), end);
            return true;
        }
        const std::int64_t hold_us_max = rng.one_in(2) ? 10'000 : 150'000;
        for (MonoTime at = world.now(); at < end;
             at = at + microseconds(rng.between(1, GAP_US_MAX)))
            hold(at, std::min(end, at + microseconds(rng.between(100, hold_us_max))));
        return true;
    }
};

}  // namespace

const Nemesis& late_frames_nemesis() {
    static const LateFrames LATE_FRAMES;
    return LATE_FRAMES;
}

}  // namespace mortar::sim
