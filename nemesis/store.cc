// The faults of the object store. They find nothing to break in a run without one.
//   store-flaky:  a share of the requests fails, is throttled, slow or late, or has its response lost or garbled.
//   store-outage: every request is refused, denied or hangs.
//   store-rot:    an object is lost or corrupt, until an operator restores it.
//   store-astray: one node, or each, has a store of its own.
//   store-limits: the store is full, or refuses deletions, or both.
#include <algorithm>
#include <iterator>

#include "io-sim/sim_store.h"
#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

class StoreNemesis : public Nemesis {
  public:
    explicit StoreNemesis(std::string_view name) : name_(name) {}
    std::string_view name() const override { return name_; }

    // A request takes far longer than a disk operation, and so do these faults. Those of one family do not overlap.
    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        const std::int64_t gap_ms_max = rng.one_in(2) ? 3'000 : 12'000;
        const std::int64_t duration_ms_max = rng.one_in(2) ? 1'500 : 12'000;
        for (MonoTime at = parameters.begin;;) {
            at = at + milliseconds(rng.between(1, gap_ms_max));
            if (at >= parameters.end) return;
            const Duration duration =
                std::min(milliseconds(rng.between(50, duration_ms_max)), parameters.end - at);
            std::string node = draw_broker(parameters, rng);
            schedule.push_back({at, std::string(name_), std::move(node), duration, rng.next()});
            at = at + duration;
        }
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        Rng rng(fault.draw);
        return node.store() != nullptr && strike(scene, node, fault.duration, rng);
    }

  protected:
    virtual bool strike(const FaultScene& scene, SimNode& node, Duration duration,
                        Rng& rng) const = 0;

    // Mostly the store itself is at fault, and otherwise the way to it from one node, or from all that follow the leader.
    static std::vector<SimStore*> draw_struck(const FaultScene& scene, SimNode& node, Rng& rng) {
        if (rng.one_in(3)) return {node.store()};
        const SimNode* spared =
            scene.control.leader && rng.one_in(3) ? scene.control.leader() : nullptr;
        std::vector<SimStore*> all;
        for (const auto& each : scene.world.nodes()) {
            if (each->store() != nullptr && each.get() != spared) all.push_back(each->store());
        }
        return all;
    }

  private:
    std::string_view name_;
};

class FlakyStore final : public StoreNemesis {
  public:
    FlakyStore() : StoreNemesis("store-flaky") {}

  private:
    bool strike(const FaultScene& scene, SimNode& node, Duration duration,
                Rng& rng) const override {
        StoreFaults faults;
        for (std::uint64_t* rate : {&faults.failed, &faults.throttled, &faults.lost_responses,
                                    &faults.garbled, &faults.late})
            *rate = rng.one_in(2) ? 0 : 50 + rng.below(600);
        if (rng.one_in(3)) faults.delay_max = milliseconds(rng.between(50, 2'000));
        for (SimStore* store : draw_struck(scene, node, rng)) {
            store->faults() = faults;
            scene.world.after(duration, [store] { store->faults() = {}; });
        }
        return true;
    }
};

class StoreDown final : public StoreNemesis {
  public:
    StoreDown() : StoreNemesis("store-outage") {}

  private:
    bool strike(const FaultScene& scene, SimNode& node, Duration duration,
                Rng& rng) const override {
        using enum StoreOutage;
        constexpr StoreOutage KINDS[] = {HANGS, HANGS, REFUSES, DENIES};
        const StoreOutage outage = KINDS[rng.below(std::size(KINDS))];
        for (SimStore* store : draw_struck(scene, node, rng)) {
            store->set_outage(outage);
            scene.world.after(duration, [store] { store->set_outage(NONE); });
        }
        return true;
    }
};

class StoreRot final : public StoreNemesis {
  public:
    StoreRot() : StoreNemesis("store-rot") {}

  private:
    bool strike(const FaultScene& scene, SimNode& node, Duration duration,
                Rng& rng) const override {
        const std::shared_ptr<SimBucket> bucket = node.store()->bucket();
        if (bucket->objects().empty()) return false;
        // One object among hundreds is seldom read, so a fault may take a share of them.
        const std::uint64_t one_in = rng.one_in(2) ? 4 : bucket->objects().size();
        std::vector<std::string> names;
        for (const auto& entry : bucket->objects()) {
            if (rng.one_in(one_in)) names.push_back(entry.first);
        }
        for (const std::string& name : names) {
            bucket->corrupt(name, static_cast<SimBucket::Corruption>(rng.below(3)), rng);
            scene.world.after(duration, [bucket, name] { bucket->restore(name); });
        }
        return !names.empty();
    }
};

class StoreAstray final : public StoreNemesis {
  public:
    StoreAstray() : StoreNemesis("store-astray") {}

  private:
    bool strike(const FaultScene& scene, SimNode& node, Duration duration,
                Rng& rng) const override {
        for (SimStore* store : draw_struck(scene, node, rng)) {
            store->set_astray(true);
            scene.world.after(duration, [store] { store->set_astray(false); });
        }
        return true;
    }
};

class StoreLimits final : public StoreNemesis {
  public:
    StoreLimits() : StoreNemesis("store-limits") {}

  private:
    bool strike(const FaultScene& scene, SimNode& node, Duration duration,
                Rng& rng) const override {
        const std::shared_ptr<SimBucket> bucket = node.store()->bucket();
        bucket->is_full = !rng.one_in(3);
        bucket->refuses_deletions = !bucket->is_full || rng.one_in(3);
        scene.world.after(duration,
                          [bucket] { bucket->is_full = bucket->refuses_deletions = false; });
        return true;
    }
};

}  // namespace

const std::vector<const Nemesis*>& store_nemeses() {
    static const FlakyStore FLAKY;
    static const StoreDown DOWN;
    static const StoreRot ROT;
    static const StoreAstray ASTRAY;
    static const StoreLimits LIMITS;
    static const std::vector<const Nemesis*> ALL = {&FLAKY, &DOWN, &ROT, &ASTRAY, &LIMITS};
    return ALL;
}

}  // namespace mortar::sim
