#include "sim/report/show.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <memory>
#include <set>

#include "sim/report/page.h"
#include "sim/trace/explain.h"

namespace mortar::sim {
namespace {

// Stands once in sim/report/page.html.
constexpr std::string_view PLACE_OF_LINES = "<!-- the lines of the trace -->";
// For so many ranges of unacknowledged records, a page keeps the frames of the first record.
constexpr std::size_t FOLLOWED_RANGES_MAX = 100;

Result<void> write_text(const std::string& path, const std::string& text) {
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "wb"),
                                                               std::fclose);
    const bool is_written = file != nullptr &&
                            std::fwrite(text.data(), 1, text.size(), file.get()) == text.size() &&
                            std::fflush(file.get()) == 0;
    if (is_written) return {};
    return make_error(ErrorCode::INVALID_ARGUMENT, "cannot write " + path);
}

std::string text_of(const Trace& trace) {
    std::string text;
    trace.lines([&text](const std::string& line) { text.append(line).append("\n"); });
    return text;
}

// The trace without its oldest messages.
Trace newest(const Trace& trace, std::size_t messages_max) {
    const auto is_message = [](const TraceEvent& event) {
        return event.kind == TraceKind::MESSAGE;
    };
    const auto count = static_cast<std::size_t>(
        std::count_if(trace.events.begin(), trace.events.end(), is_message));
    if (count <= messages_max) return trace;
    std::vector<LogSpan> subjects;
    std::set<std::int64_t> requests_us;
    for (const TraceEvent& event : trace.events) {
        if (event.what == "unacknowledged" && subjects.size() < FOLLOWED_RANGES_MAX) {
            const LogSpan& range = event.logs.front();
            subjects.push_back({range.log, range.first, range.first});
            requests_us.insert(event.at_us);
        }
        if (event.kind != TraceKind::VIOLATION) continue;
        subjects.insert(subjects.end(), event.logs.begin(), event.logs.end());
    }
    const auto is_of_subject = [&subjects](const TraceEvent& event) {
        return std::any_of(subjects.begin(), subjects.end(), [&event](const LogSpan& span) {
            return event.has(span.log, span.last);
        });
    };
    Trace rest;
    rest.head = trace.head;
    std::size_t left_out = count - messages_max;
    for (const TraceEvent& event : trace.events) {
        if (is_message(event) && left_out > 0) {
            --left_out;
            rest.head.messages_from_us = event.at_us;
            if (!is_of_subject(event) && !requests_us.contains(event.at_us)) continue;
        }
        rest.add(event);
    }
    return rest;
}

}  // namespace

RunReport run_recorded(const RunOptions& options, const std::string& repeat, StackPool& stacks,
                       Trace& trace) {
    RunOptions recorded = options;
    recorded.trace = &trace;
    RunReport report = run_seed(recorded, stacks);
    trace.head.repeat = repeat;
    trace.head.because = explain(trace);
    return report;
}

std::string text_of(const std::vector<Reason>& because) {
    std::string text = because.empty() ? "" : "  because:\n";
    for (const Reason& reason : because)
        text += fmt::format("  {:>12.6f} s  {}\n", static_cast<double>(reason.at_us) / 1e6,
                            reason.text);
    return text;
}

Result<void> write_trace(const Trace& trace, const std::string& path) {
    if (path != "-") return write_text(path, text_of(trace));
    const std::string text = text_of(trace);
    std::fwrite(text.data(), 1, text.size(), stdout);  // main looks whether that went well
    return {};
}

std::string page_of(const Trace& trace, std::size_t messages_max) {
    const std::size_t place = PAGE.find(PLACE_OF_LINES);
    return std::string(PAGE.substr(0, place)) + text_of(newest(trace, messages_max)) +
           std::string(PAGE.substr(place + PLACE_OF_LINES.size()));
}

Result<void> write_page(const Trace& trace, const std::string& path) {
    return write_text(path, page_of(trace));
}

Result<void> write_files(const Trace& trace, const ShowFiles& files) {
    if (!files.trace.empty()) MORTAR_TRY(write_trace(trace, files.trace));
    if (!files.page.empty()) MORTAR_TRY(write_page(trace, files.page));
    return {};
}

}  // namespace mortar::sim
