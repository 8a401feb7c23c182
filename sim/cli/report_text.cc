#include "sim/cli/report_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "sim/trace/show.h"

namespace mortar::sim {
namespace {

constexpr const char* VERDICTS[] = {
    "clean",
    "VIOLATION",
    "arguments",
    "vacuous: nothing was acknowledged or checked, or no fault struck",
    "NOT DETERMINISTIC",
    "HARNESS FAULT"};

template <class Key>
std::string counts_text(const char* title, char sign, const std::map<Key, std::uint64_t>& counts) {
    std::string text = fmt::format("{}:", title);
    for (const auto& [key, count] : counts)
        text += fmt::format(" {}{}{}", key, sign, count);
    return text + "\n";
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
        text += fmt::format("VIOLATION  checker {} at {} us\n  promised: {}\n  seen:     {}\n",
                            violation.checker, (violation.time - MonoTime{}).to_us(),
                            violation.promise, violation.seen);
    }
    if (shown < violations.size())
        text += fmt::format(".. and {} more\n", violations.size() - shown);
    return text;
}

}  // namespace

std::string report_text(const RunReport& report, const ReportNotes& notes) {
    std::string text = fmt::format("seed {}  build {}", report.seed, MORTAR_VERSION);
    if (report.trace_hash != 0) text += fmt::format("  trace {:016x}", report.trace_hash);
    text += "\n" + notes.parameters;
    text += counts_text("faults", '=', report.faults);
    text += counts_text("rare events", '=', report.rare);
    text += counts_text("checks", ':', report.checks);
    text += fmt::format("{} PUBs acknowledged, {} messages settled, {}\n", report.acked_pubs,
                        report.acked_messages, speed_text(report, notes.real_seconds));
    text += violations_text(report.violations);
    text += text_of(notes.because);
    text +=
        fmt::format("{}\n{}repeat: {}\n", VERDICTS[report.exit_code], notes.where, notes.repeat);
    return text;
}

}  // namespace mortar::sim
