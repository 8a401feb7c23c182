// old-image: a broker's disk is put back to an earlier copy, as from a snapshot of its volume.
// Only the run's victim, and only to a copy that its peers can tell from the present: no protocol survives the others.
#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

class OldImage final : public Nemesis {
  public:
    std::string_view name() const override { return "old-image"; }

    // The first strike takes the copy, and a later one puts it back.
    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        if (parameters.victim.empty()) return;
        for (MonoTime at = parameters.begin + milliseconds(rng.between(0, 8'000));
             at < parameters.end; at = at + milliseconds(rng.between(3'000, 9'000)))
            schedule.push_back(
                {at, "old-image", parameters.victim, milliseconds(rng.between(10, 2'000)), 0});
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault&) const override {
        if (!node.alive() || !scene.control.copy_or_roll_back ||
            scene.is_budget_used_by_another(node))
            return false;
        if (!scene.control.copy_or_roll_back(node)) return true;
        node.power_loss({});
        scene.lost_disks.insert(node.name());
        return true;
    }
};

}  // namespace

const Nemesis& old_image_nemesis() {
    static const OldImage OLD_IMAGE;
    return OLD_IMAGE;
}

}  // namespace mortar::sim
