#include "sim/search/sweep_result.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>

#include "core/base/json.h"
#include "sim/base/checker_names.h"
#include "sim/base/load.h"
#include "sim/base/rare_events.h"
#include "sim/base/required_uses.h"

namespace mortar::sim {
namespace {

constexpr std::size_t SEEN_BYTES_MAX = 300;

std::string repeat_line(const SweepOptions& options, std::uint64_t seed) {
    RunOptions run = options.run;
    run.seed = seed;
    return reproduce_line(options.program, run);
}

// CI servers track a test by this name, so it has the checker's number only.
std::string junit_name_of(const FailureKind& kind) {
    if (kind.checker == 0) return kind.promise;
    return fmt::format("checker {}: {}", kind.checker, kind.promise);
}

std::string count_of(std::uint64_t count, const char* noun) {
    return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

double rate(double count, double seconds) {
    return seconds > 0 ? count / seconds : 0;
}
std::uint64_t seeds_a_minute(const SweepResult& result) {
    return static_cast<std::uint64_t>(60 *
                                      rate(static_cast<double>(result.run_count), result.seconds));
}

double percent(std::uint64_t count, std::uint64_t of) {
    return of == 0 ? 0 : 100.0 * static_cast<double>(count) / static_cast<double>(of);
}

std::uint64_t seeds_with(const Tally& tally, const RareEvent& event) {
    const auto seen = tally.rare().find(event.name);
    return seen == tally.rare().end() ? 0 : seen->second;
}

std::string list_details(const SweepResult& result) {
    const Tally& tally = result.tally;
    std::string text = "\nfaults              fired   in seeds\n";
    for (const auto& [name, family] : tally.families())
        text += fmt::format("  {:<14}{:>9}{:>9.0f} %\n", name, family.fired,
                            percent(family.seeds, tally.seed_count()));
    text += "\nchecker                     checks\n";
    for (const CheckerInfo& checker : checker_list()) {
        const auto judged = tally.checks().find(checker.number);
        text += fmt::format("  {:<20}{:>12}  {}\n", checker.name,
                            judged == tally.checks().end() ? 0 : judged->second, checker.invariant);
    }
    text += "\nevents under random faults, by the seeds that showed them\n";
    for (const std::string_view event : events_under_faults()) {
        const auto seen = tally.rare().find(name_under_faults(event));
        text += fmt::format("  {:>7}   {}\n", seen == tally.rare().end() ? 0 : seen->second, event);
    }
    text += "\ngroup settings and commands, by the seeds that used them under random faults\n";
    for (const std::string& use : required_uses()) {
        const auto seen = tally.rare().find(use);
        text += fmt::format("  {:>7}   {}\n", seen == tally.rare().end() ? 0 : seen->second, use);
    }
    text += "\nrare events, by the seeds that showed them (* expected)\n";
    std::vector<std::pair<std::uint64_t, const RareEvent*>> events;
    for (const RareEvent& event : rare_events()) {
        const std::uint64_t seeds = seeds_with(tally, event);
        if (seeds != 0 || tally.expects(event)) events.emplace_back(seeds, &event);
    }
    std::stable_sort(events.begin(), events.end(),
                     [](const auto& a, const auto& b) { return a.first > b.first; });
    for (const auto& [seeds, event] : events)
        text +=
            fmt::format("  {:>7} {} {}\n", seeds, tally.expects(*event) ? '*' : ' ', event->name);
    text +=
        fmt::format("  and {} that nobody saw or expected\n", rare_events().size() - events.size());
    return text + "\n";
}

}  // namespace

std::string verdict_of(const SweepResult& result) {
    switch (result.exit_code) {
        case EXIT_CLEAN:
            return "clean";
        case EXIT_VIOLATION:
            return "FAILED";
        case EXIT_VACUOUS:
            return "TOO GENTLE";
        case EXIT_NON_DETERMINISM:
            return "NOT DETERMINISTIC";
        case EXIT_HARNESS:
            return "HARNESS FAULT";
        default:
            return "interrupted";
    }
}

std::string describe_failure(const SweepOptions& options, const FailureKind& kind) {
    std::string seeds = fmt::format("{}", fmt::join(kind.seeds, ", "));
    if (kind.count > kind.seeds.size()) seeds += ", ...";
    return fmt::format(
        "{:>5} x  {}\n         seen    {}\n         seeds   {}\n         repeat  {}\n", kind.count,
        checker_label(kind.checker) + ": " + kind.promise, kind.seen.substr(0, SEEN_BYTES_MAX),
        seeds, repeat_line(options, kind.seeds.front()));
}

std::string format_text(const SweepResult& result) {
    const Tally& tally = result.tally;
    std::string text;
    const std::uint64_t left = result.asked_count - tally.seed_count();
    switch (result.end) {
        case SweepResult::End::SIGNAL:
            text +=
                fmt::format("interrupted: {} of {} seeds were not run\n", left, result.asked_count);
            break;
        case SweepResult::End::FAILURES:
            text +=
                fmt::format("stopped after {} failures (--stop-after)\n", tally.failure_count());
            break;
        case SweepResult::End::TIME:
            text += "the time is up (--for)\n";
            break;
        case SweepResult::End::ALL_DONE:
            break;
    }
    text += fmt::format("seeds {} in {:.0f} s", tally.seed_count(), result.seconds);
    if (result.run_count < tally.seed_count())
        text +=
            fmt::format(", {} of them before this start", tally.seed_count() - result.run_count);
    if (result.run_count != 0) {
        text +=
            fmt::format(": {} a minute, {:.0f} simulated seconds a second", seeds_a_minute(result),
                        rate(static_cast<double>(result.simulated_ms) / 1000, result.seconds));
    }
    text += '\n';
    std::uint64_t judged = 0;
    for (const auto& [checker, count] : tally.checks())
        judged += count;
    text += fmt::format("a median seed: {} acknowledged PUBs, {} faults, {} checks\n",
                        tally.median_acked(), tally.median_faults(),
                        judged / std::max<std::uint64_t>(1, tally.seed_count()));
    text += fmt::format(
        "seeds that prove little: {} weak (under {} % of the offered PUBs acknowledged), {} "
        "vacuous\n",
        tally.weak_count(), WEAK_BELOW_PERCENT, tally.vacuous_count());
    text += fmt::format("rare events: {} kinds seen", tally.rare().size());
    if (!result.rare_missing.empty())
        text += fmt::format(", {} required ones missing", result.rare_missing.size());
    text += '\n';
    if (result.options.is_verbose) text += list_details(result);
    if (!tally.failures().empty()) {
        text += fmt::format("\n{} failed, in {}:\n", count_of(tally.failure_count(), "seed"),
                            count_of(tally.failures().size(), "way"));
        for (const FailureKind& kind : tally.failures())
            text += describe_failure(result.options, kind);
        text += '\n';
    }
    for (const std::string& reason : result.too_gentle)
        text += fmt::format("too gentle: {}\n", reason);
    for (const std::string& name : result.rare_missing)
        text += fmt::format("too gentle: never seen: {}\n", name);
    return text + verdict_of(result) + "\n";
}

std::string format_json(const SweepResult& result) {
    static constexpr const char* ENDS[] = {"all_done", "time", "failures", "signal"};
    const SweepOptions& options = result.options;
    const Tally& tally = result.tally;
    std::string text;
    JsonWriter json(text, 2);
    json.begin_object();
    json.key("verdict").string(verdict_of(result));
    json.key("exit_code").number(static_cast<std::uint64_t>(result.exit_code));
    json.key("ended_by").string(ENDS[static_cast<std::size_t>(result.end)]);
    json.key("version").string(MORTAR_VERSION);
    json.key("first_seed").number(options.first_seed);
    json.key("last_seed").number(options.last_seed);
    json.key("shard").string(fmt::format("{}/{}", options.shard_index + 1, options.shard_count));
    json.key("seeds_asked").number(result.asked_count);
    json.key("seeds_done").number(tally.seed_count());
    json.key("seeds_run_now").number(result.run_count);
    json.key("elapsed_ms").number(static_cast<std::uint64_t>(result.seconds * 1000));
    json.key("seeds_a_minute").number(seeds_a_minute(result));
    json.key("nemesis").string(options.run.nemesis);
    json.key("pins").begin_object();
    for (const auto& [name, value] : options.run.pins)
        json.key(name).number(value);
    json.end_object();
    json.key("median_acked_pubs").number(tally.median_acked());
    json.key("median_faults").number(tally.median_faults());
    json.key("vacuous_seeds").number(tally.vacuous_count());
    json.key("weak_seeds").number(tally.weak_count());
    json.key("failed_seeds").number(tally.failure_count());
    json.key("failures").begin_array();
    for (const FailureKind& kind : tally.failures()) {
        json.begin_object();
        json.key("checker").number(static_cast<std::uint64_t>(kind.checker));
        json.key("checker_name").string(checker_name(kind.checker));
        json.key("promise").string(kind.promise);
        json.key("seen").string(kind.seen);
        json.key("count").number(kind.count);
        json.key("first_seeds").begin_array();
        for (const std::uint64_t seed : kind.seeds)
            json.number(seed);
        json.end_array();
        json.key("repeat").string(repeat_line(options, kind.seeds.front()));
        json.end_object();
    }
    json.end_array();
    json.key("too_gentle").begin_array();
    for (const std::string& reason : result.too_gentle)
        json.string(reason);
    json.end_array();
    json.key("faults").begin_array();
    for (const auto& [name, family] : tally.families()) {
        json.begin_object();
        json.key("family").string(name);
        json.key("fired").number(family.fired);
        json.key("seeds").number(family.seeds);
        json.end_object();
    }
    json.end_array();
    json.key("checkers").begin_array();
    for (const auto& [checker, count] : tally.checks()) {
        json.begin_object();
        json.key("checker").number(static_cast<std::uint64_t>(checker));
        json.key("checker_name").string(checker_name(checker));
        json.key("judgements").number(count);
        json.end_object();
    }
    json.end_array();
    json.key("rare_events").begin_array();
    for (const RareEvent& event : rare_events()) {
        json.begin_object();
        json.key("name").string(event.name);
        json.key("seeds").number(seeds_with(tally, event));
        json.key("expected").boolean(tally.expects(event));
        json.end_object();
    }
    json.end_array();
    json.end_object();
    return text + "\n";
}

namespace {

std::string xml(const std::string& text) {
    std::string escaped;
    for (const char c : text) {
        switch (c) {
            case '&':
                escaped += "&amp;";
                break;
            case '<':
                escaped += "&lt;";
                break;
            case '>':
                escaped += "&gt;";
                break;
            case '"':
                escaped += "&quot;";
                break;
            default: {
                // No other control character may stand in XML, escaped or not.
                const bool is_control = static_cast<unsigned char>(c) < 0x20 && c != '\n';
                escaped += is_control ? '?' : c;
            }
        }
    }
    return escaped;
}

struct JunitCase {
    std::string name;
    std::string failure;  // empty: passed
    std::string details;
    bool is_skipped = false;
};

std::vector<JunitCase> junit_cases(const SweepResult& result) {
    std::vector<JunitCase> cases;
    const Tally& tally = result.tally;
    for (const FailureKind& kind : tally.failures())
        cases.push_back(
            {junit_name_of(kind), kind.seen, describe_failure(result.options, kind), false});
    for (const CheckerInfo& info : checker_list()) {
        const int checker = info.number;
        const bool has_failed =
            std::any_of(tally.failures().begin(), tally.failures().end(),
                        [checker](const FailureKind& kind) { return kind.checker == checker; });
        if (has_failed) continue;
        const auto judged = tally.checks().find(checker);
        const bool is_skipped = judged == tally.checks().end() || judged->second == 0;
        cases.push_back(
            {fmt::format("checker {}: {}", checker, info.invariant), "", "", is_skipped});
    }
    std::string reasons;
    for (const std::string& reason : result.too_gentle)
        reasons += reason + "\n";
    for (const std::string& name : result.rare_missing)
        reasons += "never seen: " + name + "\n";
    if (result.exit_code == EXIT_HARNESS && tally.failures().empty())
        cases.push_back(
            {"the sweep runs to its end", "the state file could not be written", "", false});
    cases.push_back({"the seeds exercise enough", reasons.empty() ? "" : "too gentle", reasons,
                     tally.seed_count() == 0});
    return cases;
}

}  // namespace

std::string format_junit(const SweepResult& result) {
    const std::vector<JunitCase> cases = junit_cases(result);
    const auto count = [&](auto is) { return std::count_if(cases.begin(), cases.end(), is); };
    std::string text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";
    text += fmt::format(
        "<testsuite name=\"sim sweep\" tests=\"{}\" failures=\"{}\" errors=\"0\" skipped=\"{}\" "
        "time=\"{:.3f}\">\n",
        cases.size(), count([](const JunitCase& each) { return !each.failure.empty(); }),
        count([](const JunitCase& each) { return each.is_skipped; }), result.seconds);
    for (const JunitCase& each : cases) {
        text += fmt::format("  <testcase classname=\"sim.sweep\" name=\"{}\"", xml(each.name));
        if (!each.failure.empty()) {
            text += fmt::format(">\n    <failure message=\"{}\">{}</failure>\n  </testcase>\n",
                                xml(each.failure), xml(each.details));
        } else {
            text += each.is_skipped ? ">\n    <skipped/>\n  </testcase>\n" : "/>\n";
        }
    }
    return text + "</testsuite>\n";
}

namespace {

Result<void> write_part(const std::string& path, const std::string& text) {
    errno = 0;
    std::ofstream out(path + ".part", std::ios::binary | std::ios::trunc);
    out << text;
    out.close();
    if (out) return {};
    return make_error(ErrorCode::IO_ERROR, "cannot write " + path + ": " + std::strerror(errno));
}

}  // namespace

Result<void> check_writable(const std::string& path) {
    MORTAR_TRY(write_part(path, ""));
    std::remove((path + ".part").c_str());
    return {};
}

Result<void> write_result(const std::string& path, const std::string& text) {
    MORTAR_TRY(write_part(path, text));
    if (std::rename((path + ".part").c_str(), path.c_str()) == 0) return {};
    return make_error(ErrorCode::IO_ERROR, "cannot write " + path + ": " + std::strerror(errno));
}

}  // namespace mortar::sim
