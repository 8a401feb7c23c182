#include "nemesis/nemesis.h"

#include <algorithm>

namespace mortar::sim {
namespace {

// A client is struck this often when there are any.
constexpr std::uint64_t CLIENT_ONE_IN = 5;
// Of several brokers the leader is struck on purpose this often.
constexpr std::uint64_t LEADER_ONE_IN = 3;

std::string known_names() {
    std::string names;
    for (const Nemesis* nemesis : all_nemeses())
        names.append(nemesis->name()).append(", ");
    return names + "all, swarm, none";
}

}  // namespace

bool FaultScene::is_budget_used_by_another(const SimNode& node) const {
    if (control.is_another_damaged && control.is_another_damaged(node)) return true;
    return control.is_blank &&
           std::any_of(control.brokers.begin(), control.brokers.end(),
                       [&](SimNode* other) { return other != &node && control.is_blank(*other); });
}

Nemesis::Rhythm Nemesis::draw_rhythm(Rng& rng) {
    const bool is_rare = rng.one_in(2);
    if (is_rare) {
        const Duration gap = milliseconds(rng.between(2'000, 6'000));
        return {gap, milliseconds(rng.between(200, 3'000))};
    }
    const Duration gap = milliseconds(rng.between(300, 1'500));
    return {gap, milliseconds(rng.between(2, 150))};
}

std::string Nemesis::draw_node(const FaultParameters& parameters, Rng& rng) {
    const bool strikes_client = rng.one_in(CLIENT_ONE_IN) && !parameters.clients.empty();
    if (!strikes_client) return draw_broker(parameters, rng);
    return parameters.clients[static_cast<std::size_t>(rng.below(parameters.clients.size()))];
}

std::string Nemesis::draw_broker(const FaultParameters& parameters, Rng& rng) {
    MORTAR_ASSERT(!parameters.brokers.empty());
    const std::size_t count = parameters.brokers.size();
    const std::string& drawn = parameters.brokers[static_cast<std::size_t>(rng.below(count))];
    return count > 1 && rng.one_in(LEADER_ONE_IN) ? std::string(LEADER_TARGET) : drawn;
}

void Nemesis::beat(const FaultParameters& parameters, Rng& rng,
                   const std::function<void(MonoTime at, Duration duration)>& strike) {
    const Rhythm rhythm = draw_rhythm(rng);
    MonoTime at = parameters.begin;
    while (true) {
        at = at + microseconds(rng.between(0, 2 * rhythm.gap_mean.to_us()));
        if (at >= parameters.end) return;
        const Duration duration = microseconds(rng.between(100, rhythm.duration_max.to_us()));
        strike(at, duration);
        at = at + duration;
    }
}

const std::vector<const Nemesis*>& swarm_nemeses(std::size_t broker_count) {
    // The place of a family decides which seeds draw it.
    static const std::vector<const Nemesis*> ONE = {
        &kill_nemesis(), &power_nemesis(), &torn_nemesis(), &pause_nemesis(), &reset_nemesis()};
    static const std::vector<const Nemesis*> SEVERAL = {
        &kill_nemesis(),         &power_nemesis(),     &torn_nemesis(),      &pause_nemesis(),
        &reset_nemesis(),        &partition_nemesis(), &clock_nemesis(),     &slow_disk_nemesis(),
        &fsync_fail_nemesis(),   &disk_full_nemesis(), &bitrot_nemesis(),    &slow_net_nemesis(),
        &rolling_nemesis(),      &slow_file_nemesis(), &file_fail_nemesis(), &blackout_nemesis(),
        &blackout_rot_nemesis(), &new_log_nemesis(),   &wipe_nemesis(),      &upgrade_nemesis(),
        &ambush_nemesis(),       &tail_rot_nemesis(),  &old_image_nemesis(), &block_rot_nemesis(),
        &late_frames_nemesis(),  &midway_nemesis()};
    return broker_count == 1 ? ONE : SEVERAL;
}

const std::vector<const Nemesis*>& all_nemeses() {
    static const std::vector<const Nemesis*> ALL = [] {
        std::vector<const Nemesis*> all = swarm_nemeses(2);
        all.insert(all.end(), store_nemeses().begin(), store_nemeses().end());
        all.push_back(&wild_clock_nemesis());
        return all;
    }();
    return ALL;
}

const Nemesis* find_nemesis(std::string_view name) {
    for (const Nemesis* nemesis : all_nemeses()) {
        if (nemesis->name() == name) return nemesis;
    }
    return nullptr;
}

Result<std::vector<const Nemesis*>> parse_families(std::string_view text, std::uint64_t seed,
                                                   std::size_t broker_count, bool has_store) {
    std::vector<const Nemesis*> families;
    const std::vector<const Nemesis*>& known = swarm_nemeses(broker_count);
    if (text == "none") return families;
    if (text == "all") {
        families = known;
        if (has_store)
            families.insert(families.end(), store_nemeses().begin(), store_nemeses().end());
        return families;
    }
    if (text == "swarm" || text.starts_with("swarm,")) {
        Rng rng(stream_seed(seed, "nemesis", "swarm"));
        // Never empty, each set equally often.
        const std::uint64_t chosen = 1 + rng.below((std::uint64_t{1} << known.size()) - 1);
        for (std::size_t i = 0; i < known.size(); ++i) {
            if ((chosen >> i & 1) != 0) families.push_back(known[i]);
        }
        for (const Nemesis* nemesis : store_nemeses()) {
            if (has_store && rng.one_in(2)) families.push_back(nemesis);
        }
        if (text == "swarm") return families;
        text.remove_prefix(std::string_view("swarm,").size());
    }
    while (true) {
        const std::size_t comma = std::min(text.find(','), text.size());
        const Nemesis* nemesis = find_nemesis(text.substr(0, comma));
        if (nemesis == nullptr) {
            return make_error(ErrorCode::INVALID_ARGUMENT, "no nemesis \"" +
                                                               std::string(text.substr(0, comma)) +
                                                               "\"; there are: " + known_names());
        }
        if (std::find(families.begin(), families.end(), nemesis) == families.end())
            families.push_back(nemesis);
        if (comma == text.size()) return families;
        text.remove_prefix(comma + 1);
    }
}

std::string format_families(const std::vector<const Nemesis*>& families) {
    std::string text;
    for (const Nemesis* nemesis : families) {
        if (!text.empty()) text += ',';
        text += nemesis->name();
    }
    return text.empty() ? "none" : text;
}

std::vector<Fault> plan_faults(const std::vector<const Nemesis*>& families, std::uint64_t seed,
                               const FaultParameters& parameters) {
    std::vector<Fault> schedule;
    for (const Nemesis* nemesis : families) {
        Rng rng(stream_seed(seed, "nemesis", nemesis->name()));
        nemesis->plan(parameters, rng, schedule);
    }
    std::sort(schedule.begin(), schedule.end());
    return schedule;
}

void FaultRunner::schedule(const std::vector<Fault>& faults) {
    for (const Fault& fault : faults) {
        world_.at(fault.at, [this, fault] {
            if (world_.now() >= skip_until_) apply(fault);
        });
    }
}

void FaultRunner::apply(const Fault& fault) {
    const Nemesis* nemesis = find_nemesis(fault.family);
    SimNode* node = world_.find_node(fault.node);
    if (fault.node == LEADER_TARGET && control_.leader) node = control_.leader();
    if (nemesis == nullptr || node == nullptr) return;
    const bool was_alive = node->alive();
    const bool had_lost_disk = has_lost_disk(*node);
    if (!nemesis->apply({world_, control_, lost_disks_, ambushes_}, *node, fault)) return;
    ++fired_[fault.family];
    history_.push_back(fault);
    history_.back().node = node->name();
    if (node->alive()) return;
    if (!had_lost_disk && has_lost_disk(*node) && control_.on_disk_lost)
        control_.on_disk_lost(*node);
    if (was_alive && control_.on_down) control_.on_down(*node);
    bring_back(*node, fault.duration);
}

void FaultRunner::on_moment(const SimNode& node, Moment moment) {
    schedule(ambushes_.spring_trap(node, moment));
    const std::vector<Fault> blows = ambushes_.spring(node, moment, control_.brokers);
    if (blows.empty()) return;
    ++fired_[std::string(ambush_nemesis().name())];
    schedule(blows);
}

void FaultRunner::bring_back(SimNode& node, Duration delay) {
    MonoTime& back_at = back_at_[node.name()];
    back_at = std::max(back_at, world_.now() + delay);
    world_.at(back_at, [this, &node] { restart_if_due(node); });
}

void FaultRunner::lose_disk(SimNode& node) {
    if (node.powered()) node.power_loss({});
    lost_disks_.insert(node.name());
    if (control_.on_disk_lost) control_.on_disk_lost(node);
}

void FaultRunner::restart_if_due(SimNode& node) {
    const auto found = back_at_.find(node.name());
    if (node.alive() || found == back_at_.end() || world_.now() < found->second) return;
    back_at_.erase(found);
    if (lost_disks_.erase(node.name()) != 0) {
        if (control_.on_wiped) control_.on_wiped(node);
        node.disk().wipe();
        if (control_.after_wipe) control_.after_wipe(node);
    }
    node.restart();
    if (control_.on_up) control_.on_up(node);
}

std::uint64_t FaultRunner::fired_count() const {
    std::uint64_t count = 0;
    for (const auto& [family, fired] : fired_)
        count += fired;
    return count;
}

}  // namespace mortar::sim
