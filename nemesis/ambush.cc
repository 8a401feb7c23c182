#include "nemesis/ambush.h"

#include <algorithm>

#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

// A start alone shows some fifty kinds. Who minded all would never let a broker get beyond it.
constexpr std::uint64_t MINDED_ONE_IN = 8;
constexpr std::int64_t LIES_MS_MIN = 1'000;
constexpr std::int64_t LIES_MS_MAX = 5'000;
constexpr std::int64_t LATE_US_MAX = 2'000;  // what was just sent arrives, or is synced
constexpr std::int64_t BRIEF_US_MIN = 100;
constexpr std::int64_t BRIEF_US_MAX = 100'000;
constexpr std::int64_t LONG_US_MAX = 2'000'000;  // beyond a lease
constexpr std::uint64_t LATE_ONE_IN = 3;
constexpr std::uint64_t LONG_BLOW_ONE_IN = 3;
constexpr std::uint64_t ANY_BROKER_ONE_IN = 5;
constexpr std::uint64_t ALL_BROKERS_ONE_IN = 8;

// The first ones are those that a single broker has to bear.
constexpr const char* BLOWS[] = {"kill",  "kill",      "power",     "torn",      "reset",
                                 "pause", "partition", "slow-disk", "fsync-fail"};
constexpr std::size_t SINGLE_BLOW_COUNT = 6;

std::uint64_t kind_of(Moment moment) {
    std::uint64_t kind = 0;
    for (const std::string_view word : moment) {
        for (const char c : word) {
            if (c < '0' || c > '9') kind = kind * 131 + static_cast<unsigned char>(c);
        }
    }
    return kind;
}

std::vector<Fault> draw_blow(const SimNode& node, const std::vector<SimNode*>& brokers,
                             MonoTime until, Rng& rng) {
    Fault blow;
    blow.at = node.world().now();
    if (rng.one_in(LATE_ONE_IN))
        blow.at = std::min(until, blow.at + microseconds(rng.between(0, LATE_US_MAX)));
    blow.family = BLOWS[rng.below(brokers.size() == 1 ? SINGLE_BLOW_COUNT : std::size(BLOWS))];
    const std::int64_t lasts_us_max = rng.one_in(LONG_BLOW_ONE_IN) ? LONG_US_MAX : BRIEF_US_MAX;
    blow.duration =
        std::min(until - blow.at, microseconds(rng.between(BRIEF_US_MIN, lasts_us_max)));
    // Mostly the broker whose moment it is; else any, or a whole rack.
    const SimNode* target =
        rng.one_in(ANY_BROKER_ONE_IN) ? brokers[rng.below(brokers.size())] : &node;
    const bool strikes_all = rng.one_in(ALL_BROKERS_ONE_IN);
    std::vector<Fault> blows;
    for (const SimNode* broker : brokers) {
        blow.node = broker->name();
        blow.draw = rng.next();
        if (strikes_all || broker == target) blows.push_back(blow);
    }
    return blows;
}

class AmbushNemesis final : public Nemesis {
  public:
    std::string_view name() const override { return "ambush"; }

    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        for (const std::string& broker : parameters.brokers) {
            for (MonoTime at = parameters.begin; at < parameters.end;) {
                const Duration lies = milliseconds(rng.between(LIES_MS_MIN, LIES_MS_MAX));
                schedule.push_back(
                    {at, "ambush", broker, std::min(lies, parameters.end - at), rng.next()});
                at = at + lies;
            }
        }
    }

    // Nothing breaks yet.
    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        scene.ambushes.lay(node, fault);
        return false;
    }
};

}  // namespace

void Ambushes::lay(SimNode& node, const Fault& fault) {
    lying_.insert_or_assign(
        node.index(), Ambush{node.world().now() + fault.duration, fault.draw, Rng(fault.draw)});
}

std::vector<Fault> Ambushes::spring(const SimNode& node, Moment moment,
                                    const std::vector<SimNode*>& brokers) {
    const auto found = lying_.find(node.index());
    if (found == lying_.end()) return {};
    const std::uint64_t kind = kind_of(moment);
    const std::uint64_t seen_count = ++seen_counts_[kind];
    Ambush& ambush = found->second;
    const MonoTime now = node.world().now();
    if (now >= ambush.until || !Rng(kind ^ ambush.draw).one_in(MINDED_ONE_IN)) return {};
    if (!ambush.rng.one_in(seen_count)) return {};
    return draw_blow(node, brokers, std::exchange(ambush.until, now), ambush.rng);
}

std::vector<Fault> Ambushes::spring_trap(const SimNode& node, Moment moment) {
    auto& traps = traps_[node.index()];
    for (auto each = traps.begin(); each != traps.end(); ++each) {
        std::vector<Fault> faults = each->second(moment);
        if (faults.empty()) continue;
        traps.erase(each);
        return faults;
    }
    return {};
}

const Nemesis& ambush_nemesis() {
    static const AmbushNemesis AMBUSH;
    return AMBUSH;
}

}  // namespace mortar::sim
