#include "sim/report/report_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "sim/base/checker_names.h"
#include "sim/base/load.h"
#include "sim/report/show.h"

namespace mortar::sim {
namespace {

constexpr const char* VERDICTS[] = {
    "clean",
    "VIOLATION",
    "arguments",
    "vacuous: nothing was acknowledged or checked, or no fault struck",
    "NOT DETERMINISTIC",
    "HARNESS FAULT"};
constexpr std::size_t REPORT_COLUMNS = 100;

std::string counted(std::uint64_t count, std::string_view noun) {
    return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

// The items joined by commas, in as many lines as they need.
std::string report_row(std::string_view title, const std::vector<std::string>& items) {
    std::string text;
    std::string line = fmt::format("  {:<10}", title);
    const std::size_t indent = line.size();
    for (const std::string& item : items) {
        if (line.size() > indent && line.size() + item.size() + 3 > REPORT_COLUMNS)
            text += std::exchange(line, std::string(indent, ' ')) + ",\n";
        line += (line.size() > indent ? ", " : "") + item;
    }
    return text + line + (items.empty() ? "none\n" : "\n");
}

std::string cluster_row(const RunReport& report) {
    std::vector<std::string> items;
    const auto nodes = report.parameters.find("nodes");
    if (nodes != report.parameters.end()) items.push_back(counted(nodes->second, "broker"));
    // A run of real processes does not count these.
    if (report.leader_terms != 0) {
        items.push_back(counted(report.broker_restarts, "restart"));
        items.push_back(counted(report.leader_terms, "leader term"));
        items.push_back(fmt::format("{:.1f} s without a leader",
                                    static_cast<double>(report.leaderless_ms) / 1000));
    }
    return items.empty() ? "" : report_row("cluster", items);
}

std::string faults_row(const RunReport& report) {
    std::vector<std::pair<std::string, std::uint64_t>> faults(report.faults.begin(),
                                                              report.faults.end());
    std::ranges::stable_sort(faults, std::greater{}, [](const auto& each) { return each.second; });
    std::vector<std::string> items;
    for (const auto& [family, count] : faults)
        items.push_back(fmt::format("{} {}", count, family));
    return report_row("faults", items);
}

std::string checks_row(const RunReport& report) {
    std::uint64_t checks = 0;
    std::uint64_t checkers = 0;
    for (const auto& [checker, count] : report.checks) {
        checks += count;
        if (count != 0) ++checkers;
    }
    return report_row("checks", {fmt::format("{} by {}", checks, counted(checkers, "checker")),
                                 counted(report.rare.size(), "kind") + " of rare events reached"});
}

std::string speed_text(const RunReport& report, double real_seconds) {
    const double simulated_s = static_cast<double>(report.simulated_ms) / 1000;
    if (real_seconds <= 0) return fmt::format("{:.1f} s", simulated_s);
    return fmt::format("{} steps, {:.1f} simulated s in {:.3f} s ({:.0f} x)", report.steps,
                       simulated_s, real_seconds, simulated_s / real_seconds);
}

std::string violations_text(const std::vector<Violation>& violations) {
    const std::size_t shown = std::min(violations.size(), VIOLATIONS_SHOWN_MAX);
    std::string text;
    for (const Violation& violation : std::span(violations).first(shown)) {
        text += fmt::format("{} at {:.6f} s\n  promised: {}\n  seen:     {}\n",
                            checker_label(violation.checker),
                            static_cast<double>((violation.time - MonoTime{}).to_us()) / 1e6,
                            violation.promise, violation.seen);
    }
    if (shown < violations.size())
        text += fmt::format(".. and {} more\n", violations.size() - shown);
    return text;
}

std::string details_text(const RunReport& report, const ReportNotes& notes) {
    std::string text = notes.parameters + "checks\n";
    for (const auto& [checker, count] : report.checks)
        text += fmt::format("  {:>9}  {}\n", count, checker_name(checker));
    text += "rare events\n";
    for (const auto& [name, count] : report.rare)
        text += fmt::format("  {:>9}  {}\n", count, name);
    return text;
}

}  // namespace

std::string verdict_text(const RunReport& report) {
    if (report.exit_code != EXIT_CLEAN || !is_weak(report.acked_pubs, report.parameters))
        return VERDICTS[report.exit_code];
    return fmt::format("weak: no violation, but only {} of about {} PUBs were acknowledged",
                       report.acked_pubs, offered_pubs(report.parameters));
}

std::string report_text(const RunReport& report, const ReportNotes& notes) {
    std::string text = verdict_text(report) + "\n";
    text += violations_text(report.violations) + text_of(notes.because);
    text += fmt::format("seed {}  build {}", report.seed, MORTAR_VERSION);
    if (report.trace_hash != 0) text += fmt::format("  trace {:016x}", report.trace_hash);
    text += "\n" + cluster_row(report) + faults_row(report);
    text += report_row("traffic", {fmt::format("{} PUBs acknowledged", report.acked_pubs),
                                   fmt::format("{} messages settled", report.acked_messages)});
    text += checks_row(report) + report_row("time", {speed_text(report, notes.real_seconds)});
    if (notes.is_verbose) text += details_text(report, notes);
    return text + fmt::format("{}repeat: {}\n", notes.where, notes.repeat);
}

}  // namespace mortar::sim
