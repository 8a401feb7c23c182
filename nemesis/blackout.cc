// blackout: all brokers crash in the same instant, each by kill -9, power loss or a torn write. They restart in a random order,
//           and the last one so late that the other two hold an election without it.
// blackout-rot: the same, and the run's victim finds its last metadata record corrupted.
// new-log:  a blackout-rot that waits until the victim confirms the first records of a topic or ledger log. Only for
//           milliseconds is the start of a ledger log the last metadata record, so a random time would not do.
#include <algorithm>
#include <cstdint>
#include <iterator>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "nemesis/bitrot.h"
#include "nemesis/nemesis.h"

namespace mortar::sim {
namespace {

constexpr std::int64_t UPTIME_MS_MAX = 25'000;
constexpr std::int64_t EARLY_MS_MAX = 300;
// A restarted broker waits one lease before it votes.
constexpr std::int64_t LATE_MS_MIN = 1'500;
constexpr std::int64_t LATE_MS_MAX = 3'000;
constexpr std::string_view FIRST_SEGMENT = "/00000000000000000001.seg";

// At least one, unless the span is empty.
std::vector<MonoTime> draw_outage_times(const FaultParameters& parameters, Rng& rng) {
    const std::int64_t span_ms = (parameters.end - parameters.begin).to_ms();
    const std::int64_t first_ms_max = std::clamp<std::int64_t>(span_ms - 1, 0, UPTIME_MS_MAX);
    std::vector<MonoTime> times;
    for (MonoTime at = parameters.begin + milliseconds(rng.between(0, first_ms_max));
         at < parameters.end; at = at + milliseconds(LATE_MS_MAX + rng.between(0, UPTIME_MS_MAX)))
        times.push_back(at);
    return times;
}

// One fault for each broker, all over by `end`. corrupted: the name of a broker, or empty.
std::vector<Fault> draw_outage(const std::vector<std::string>& brokers,
                               const std::string& corrupted, MonoTime at, MonoTime end, Rng& rng) {
    std::set<std::string> late = {brokers[rng.below(brokers.size())]};
    // Of five brokers, it is mostly two.
    if (brokers.size() > 3) late.insert(brokers[rng.below(brokers.size())]);
    std::vector<Fault> faults;
    for (const std::string& broker : brokers) {
        const Duration down =
            milliseconds(late.contains(broker) ? rng.between(LATE_MS_MIN, LATE_MS_MAX)
                                               : rng.between(1, EARLY_MS_MAX));
        faults.push_back({at, broker == corrupted ? "blackout-rot" : "blackout", broker,
                          std::min(down, end - at), rng.next()});
    }
    return faults;
}

class Blackout final : public Nemesis {
  public:
    explicit Blackout(bool corrupts) : corrupts_(corrupts) {}
    std::string_view name() const override { return corrupts_ ? "blackout-rot" : "blackout"; }

    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        if (corrupts_ && parameters.victim.empty()) return;
        const std::string corrupted = corrupts_ ? parameters.victim : "";
        for (const MonoTime at : draw_outage_times(parameters, rng)) {
            std::ranges::copy(draw_outage(parameters.brokers, corrupted, at, parameters.end, rng),
                              std::back_inserter(schedule));
        }
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        Rng rng(fault.draw);
        const std::vector<const Nemesis*> crashes = {&kill_nemesis(), &power_nemesis(),
                                                     &torn_nemesis()};
        const bool has_crashed = crashes[rng.below(crashes.size())]->apply(scene, node, fault);
        return (corrupts_ && rot_metadata_tail(scene, node)) || has_crashed;
    }

  private:
    bool corrupts_;
};

class NewLogTrap {
  public:
    NewLogTrap(const FaultScene& scene, const Fault& fault)
        : world_(&scene.world),
          victim_(fault.node),
          end_(fault.at + fault.duration),
          rng_(fault.draw) {
        for (const SimNode* broker : scene.control.brokers)
            brokers_.push_back(broker->name());
    }

    std::vector<Fault> operator()(Moment moment) {
        const auto mentions = [moment](std::string_view text) {
            return std::ranges::any_of(moment, [text](std::string_view word) {
                return word.find(text) != std::string_view::npos;
            });
        };
        // A log's writer creates an empty first segment by a rename, and then writes records to it.
        if (mentions(FIRST_SEGMENT) && mentions("writer")) {
            has_new_log_ = has_new_log_ || *moment.begin() == "rename";
            has_records_ = has_new_log_ && *moment.begin() == "write";
        }
        if (!has_records_ || *moment.begin() != "FLUSHED" || world_->now() >= end_) return {};
        return draw_outage(brokers_, victim_, world_->now(), end_, rng_);
    }

  private:
    const SimWorld* world_;
    std::vector<std::string> brokers_;
    std::string victim_;
    MonoTime end_;
    Rng rng_;
    bool has_new_log_ = false;
    bool has_records_ = false;
};

class NewLog final : public Nemesis {
  public:
    std::string_view name() const override { return "new-log"; }

    void plan(const FaultParameters& parameters, Rng& rng,
              std::vector<Fault>& schedule) const override {
        if (parameters.victim.empty()) return;
        for (const MonoTime at : draw_outage_times(parameters, rng))
            schedule.push_back({at, "new-log", parameters.victim, parameters.end - at, rng.next()});
    }

    bool apply(const FaultScene& scene, SimNode& node, const Fault& fault) const override {
        scene.ambushes.lay_trap(node, name(), NewLogTrap(scene, fault));
        return node.alive();
    }
};

}  // namespace

const Nemesis& blackout_nemesis() {
    static const Blackout BLACKOUT(false);
    return BLACKOUT;
}

const Nemesis& blackout_rot_nemesis() {
    static const Blackout BLACKOUT_ROT(true);
    return BLACKOUT_ROT;
}

const Nemesis& new_log_nemesis() {
    static const NewLog NEW_LOG;
    return NEW_LOG;
}

}  // namespace mortar::sim
