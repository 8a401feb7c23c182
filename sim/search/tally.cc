#include "sim/search/tally.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <string_view>

#include "sim/availability/trials.h"
#include "sim/base/checker_names.h"
#include "sim/base/load.h"
#include "sim/base/params.h"
#include "sim/base/rare_events.h"
#include "sim/base/required_uses.h"

namespace mortar::sim {
namespace {

constexpr std::uint64_t MEDIAN_ACKED_PUBS_MIN = 500;
constexpr std::uint64_t MEDIAN_FAULTS_MIN = 10;
constexpr double FAMILY_PERCENT_MIN = 20;
constexpr double VACUOUS_PERCENT_MAX = 2;
// One seed in 800: its only group began at the end, and joined when all was published.
constexpr double CLUSTER_VACUOUS_PERCENT_MAX = 0.5;
constexpr double SWARM_WEAK_PERCENT_MAX = 10;
constexpr std::size_t JUDGED_SEEDS_MIN = 50;
constexpr int CHECKERS[] = {1, 2, 3, 4, 5, 6, 8, 10, 11, 12, 13, 14, 15, 16, 19, 20, 26, 27, 28};
constexpr int CLUSTER_CHECKERS[] = {7, 9, 21, 22, 25};
// Five seeds of 200.
constexpr double UNDER_FAULTS_PERCENT_MIN = 2.5;
// A single broker gives these nothing to judge.
constexpr int NEVER_ON_ONE_NODE[] = {7,  9,  21, 22, 25,  36,  40,  43,  60,  61,  62, 63,
                                     76, 77, 79, 85, 130, 131, 160, 161, 162, 163, 220};
// These judge scripts that are written for three brokers.
constexpr int NEVER_ON_FIVE_NODES[] = {61, 62, 63, 76, 85};
constexpr std::size_t PLACE_BYTES_MAX = 200;

bool is_digit(char c) {
    return std::isdigit(static_cast<unsigned char>(c)) != 0;
}

// A wide run draws how many brokers it has.
bool draws_nodes(const RunOptions& run) {
    const auto wide = run.pins.find("wide");
    return wide != run.pins.end() && wide->second != 0 && !run.pins.contains("nodes");
}

// The list of rare events says nothing about what five brokers reach.
bool has_five_nodes(const RunOptions& run) {
    const auto pin = run.pins.find("nodes");
    return pin != run.pins.end() && pin->second == 5;
}

bool draws_member_changes(const RunOptions& run) {
    return run.nemesis == "swarm" && !run.pins.contains("nodes") &&
           !run.pins.contains("spare_nodes");
}
bool is_out_of_reach(const RunOptions& run, std::string_view event) {
    if (event.ends_with("five voters")) return !draws_member_changes(run) && !has_five_nodes(run);
    return event.starts_with("members: ") && !draws_member_changes(run);
}

// The order that handlers see is checked only with the current client.
bool has_only_released_clients(const RunOptions& run) {
    const auto pin = run.pins.find("released_client");
    return pin != run.pins.end() && pin->second != 0;
}

// Without faults, only a pin selects a trial. A pin may also turn them off.
bool has_availability_trials(const RunOptions& run) {
    if (const auto pin = run.pins.find("availability"); pin != run.pins.end())
        return pin->second != 0;
    return run.nemesis != "none";
}

// Any other pin or nemesis may turn off what a checker needs.
bool is_default_scenario(const RunOptions& run) {
    return run.nemesis == "swarm" && std::ranges::all_of(run.pins, [](const auto& pin) {
               return pin.first == "nodes" || pin.first == "wide";
           });
}

std::vector<int> expected_checkers(const RunOptions& run, std::size_t seed_count,
                                   bool has_clusters) {
    std::vector<int> expected;
    if (seed_count >= FREQUENT_EVENT_SEEDS && is_default_scenario(run)) {
        for (const CheckerInfo& checker : checker_list()) {
            const int number = checker.number;
            if (number == HANDLER_PROTOCOL_CHECKER || number == USER_CHECK_CHECKER) continue;
            if (has_clusters || std::ranges::count(NEVER_ON_ONE_NODE, number) == 0)
                expected.push_back(number);
        }
        return expected;
    }
    expected.assign(std::begin(CHECKERS), std::end(CHECKERS));
    if (has_clusters)
        expected.insert(expected.end(), std::begin(CLUSTER_CHECKERS), std::end(CLUSTER_CHECKERS));
    if (has_clusters && has_availability_trials(run)) expected.push_back(AVAILABILITY_CHECKER);
    return expected;
}

}  // namespace

std::string place_of(const std::string& seen) {
    std::string place;
    for (std::size_t i = 0; i < seen.size(); ++i) {
        if (!is_digit(seen[i])) {
            place += seen[i];
        } else if (i == 0 || !is_digit(seen[i - 1])) {
            place += '#';
        }
    }
    // "group#/#: ack_floor # of #; " comes once a partition.
    for (std::size_t begin = 0; begin < place.size();) {
        const std::size_t end = place.find("; ", begin);
        if (end == std::string::npos) break;
        const std::string part = place.substr(begin, end + 2 - begin);
        std::size_t next = end + 2;
        while (place.compare(next, part.size(), part) == 0)
            place.erase(next, part.size());
        begin = next;
    }
    return place.substr(0, PLACE_BYTES_MAX);
}

const FailureKind* Tally::add(const RunReport& report) {
    acked_.push_back(report.acked_pubs);
    faults_.push_back(report.fault_count());
    for (const auto& [family, fired] : report.faults) {
        families_[family].fired += fired;
        if (fired != 0) ++families_[family].seeds;
    }
    for (const auto& [checker, count] : report.checks)
        checks_[checker] += count;
    for (const auto& [name, count] : report.rare)
        ++rare_[name];
    if (report.exit_code == EXIT_VACUOUS) ++vacuous_count_;
    if (report.exit_code == EXIT_CLEAN && run_.scenario == nullptr &&
        is_weak(report.acked_pubs, Params(report.seed, run_.pins).all()))
        ++weak_count_;
    if (report.exit_code == EXIT_CLEAN || report.exit_code == EXIT_VACUOUS) return nullptr;

    ++failure_count_;
    worst_ = std::max(worst_, report.exit_code);
    const Violation first = report.violations.empty() ? Violation{} : report.violations.front();
    // A broken assertion's line number is its place.
    const std::string place = first.checker == 0 ? first.seen : place_of(first.seen);
    const auto [found, is_new] = kind_index_.emplace(
        fmt::format("{}\n{}\n{}", first.checker, first.promise, place), failures_.size());
    if (is_new) failures_.push_back({first.checker, first.promise, first.seen, 0, {}});
    FailureKind& kind = failures_[found->second];
    ++kind.count;
    if (kind.seeds.size() < FailureKind::SEEDS_KEPT) kind.seeds.push_back(report.seed);
    return &kind;
}

std::uint64_t Tally::median(std::vector<std::uint64_t> values) {
    if (values.empty()) return 0;
    const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
    std::nth_element(values.begin(), middle, values.end());
    return *middle;
}

double Tally::percent(std::uint64_t count) const {
    return acked_.empty() ? 0
                          : 100.0 * static_cast<double>(count) / static_cast<double>(acked_.size());
}

bool Tally::has_clusters() const {
    return draws_nodes(run_) || Params(run_.seed, run_.pins)["nodes"] > 1;
}
bool Tally::has_single_brokers() const {
    return draws_nodes(run_) || !has_clusters();
}

std::vector<std::string> Tally::expected_families() const {
    RunOptions drawn = run_;
    drawn.pins["nodes"] = has_clusters() ? 3 : 1;
    // Only some runs draw an object store. Rare events show that its faults are reached.
    drawn.pins.try_emplace("tiering", 0);
    return possible_families(drawn);
}

std::vector<std::string> Tally::too_gentle() const {
    std::vector<std::string> reasons;
    if (seed_count() == vacuous_count_)
        return {seed_count() == 0 ? "no seed was run" : "all seeds are vacuous"};
    // The thresholds below are those of the built-in workload.
    if (seed_count() < JUDGED_SEEDS_MIN || run_.scenario != nullptr) return reasons;
    if (percent(vacuous_count_) >
        (has_single_brokers() ? VACUOUS_PERCENT_MAX : CLUSTER_VACUOUS_PERCENT_MAX))
        reasons.push_back(fmt::format("{} vacuous seeds", vacuous_count_));
    // A named family may be meant to stop all service.
    if (run_.nemesis == "swarm" && percent(weak_count_) > SWARM_WEAK_PERCENT_MAX)
        reasons.push_back(fmt::format("{} weak seeds", weak_count_));
    if (median_acked() < MEDIAN_ACKED_PUBS_MIN)
        reasons.emplace_back("the median seed acknowledges too few PUBs");
    if (run_.nemesis != "none" && median_faults() < MEDIAN_FAULTS_MIN)
        reasons.emplace_back("the median seed has too few faults");
    for (const std::string& name : expected_families()) {
        const auto family = families_.find(name);
        const double share = family == families_.end() ? 0 : percent(family->second.seeds);
        if (share < FAMILY_PERCENT_MIN)
            reasons.push_back(fmt::format("{} fires in {:.0f} % of the seeds", name, share));
    }
    for (const int checker : expected_checkers(run_, seed_count(), has_clusters())) {
        const bool is_off =
            (checker == 16 && !checks_determinism_) ||
            ((checker == 130 || checker == 131 || checker == 220) && !draws_member_changes(run_)) ||
            (checker == 26 && has_only_released_clients(run_)) ||
            (has_five_nodes(run_) && std::ranges::count(NEVER_ON_FIVE_NODES, checker) > 0);
        const auto judged = checks_.find(checker);
        if (!is_off && (judged == checks_.end() || judged->second == 0))
            reasons.push_back(fmt::format("{} judged nothing", checker_label(checker)));
    }
    if (seed_count() < FREQUENT_EVENT_SEEDS || !is_default_scenario(run_) || has_single_brokers())
        return reasons;
    for (const RareEvent& event : rare_events()) {
        if (event.is_frequent && !has_five_nodes(run_) && !rare_.contains(event.name))
            reasons.push_back(fmt::format("never seen: {}", event.name));
    }
    for (const std::string_view event : events_under_faults()) {
        const auto seen = rare_.find(name_under_faults(event));
        const double share = seen == rare_.end() ? 0 : percent(seen->second);
        if (share < UNDER_FAULTS_PERCENT_MIN && !is_out_of_reach(run_, event))
            reasons.push_back(
                fmt::format("{:.1f} % of the seeds reach '{}' under random faults", share, event));
    }
    for (const std::string& use : required_uses()) {
        if (!rare_.contains(use))
            reasons.push_back(fmt::format("no seed uses {} under random faults", use));
    }
    return reasons;
}

// Of a wide sweep's seeds only some have one broker: too few to expect what these show.
bool Tally::expects(const RareEvent& event) const {
    if (run_.scenario != nullptr || has_five_nodes(run_) || is_out_of_reach(run_, event.name))
        return false;
    if (event.name == std::string_view(MIXED_CLUSTER)) {
        const std::vector<std::string> families = expected_families();
        return has_clusters() &&
               std::find(families.begin(), families.end(), "upgrade") != families.end();
    }
    if (!run_.nemesis.starts_with("swarm")) return false;
    if (event.of == RareEvent::Of::WIDE) return draws_nodes(run_);
    return has_clusters() ? event.is_of_three() : event.is_of_one();
}

std::vector<std::string> Tally::rare_missing() const {
    std::vector<std::string> names;
    for (const RareEvent& event : rare_events()) {
        if (expects(event) && !rare_.contains(event.name)) names.emplace_back(event.name);
    }
    return names;
}

}  // namespace mortar::sim
