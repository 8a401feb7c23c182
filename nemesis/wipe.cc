// wipe: a broker's machine is gone and comes back with an empty disk: a replaced volume, a new machine under the old name.
// Shape:  only the run's victim, so that what the other brokers synced is good; once or twice a run. Not while another broker
//         is blank: of two blank ones none may vote, and the cluster rightly waits for its operator. Five voters bear
//         two blank ones, so there a second broker may follow the victim at once.
#include <algorithm>

#include "core/base/assert.h"
#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

constexpr std::size_t WIPE_STRIKES_MAX = 2;
constexpr std::size_t TWO_WIPES_BROKERS_MIN = 5;
// Nobody replaces a disk in less.
constexpr std::int64_t AWAY_MS_MIN = 500;
constexpr std::int64_t AWAY_MS_MAX = 4'000;

class Wipe final : public Nemesis {
  public:
    std::string_view name() const override { return "wipe"; }

    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        if (parameters.victim.empty()) return;
        std::size_t strikes = 0;
        beat(parameters, rng, [&](MonoTime at, Duration) {
            const Duration away = milliseconds(rng.between(AWAY_MS_MIN, AWAY_MS_MAX));
            if (++strikes > WIPE_STRIKES_MAX) return;
            schedule.push_back({at, "wipe", parameters.victim, away, 0});
            if (parameters.brokers.size() < TWO_WIPES_BROKERS_MIN) return;
            const MonoTime second_at = at + milliseconds(rng.between(0, 2 * away.to_ms()));
            if (second_at < parameters.end)
                schedule.push_back({second_at, "wipe",
                                    parameters.brokers[rng.below(parameters.brokers.size())], away,
                                    0});
        });
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault&) const override {
        if (!node.powered()) return false;
        const bool is_second =
            scene.control.may_lose_second_disk && scene.control.may_lose_second_disk(node);
        MORTAR_SOMETIMES(is_second, "nemesis: a second disk is lost among five voters");
        const bool is_withheld = !is_second && scene.is_budget_used_by_another(node);
        MORTAR_SOMETIMES(is_withheld && !scene.control.is_blank(node),
                         "nemesis: no wipe while another broker is blank");
        if (is_withheld) return false;
        node.power_loss({});
        scene.lost_disks.insert(node.name());
        return true;
    }
};

}  // namespace

const Nemesis& wipe_nemesis() {
    static const Wipe WIPE;
    return WIPE;
}

}  // namespace mortar::sim
