// show: what people see of a run: its trace as JSON lines, as a page, and the explanation of a violation.
// Shape:    the page is one file: sim/report/page.html, filled with the lines of the trace; it needs no network.
// Errors:   INVALID_ARGUMENT: the file cannot be written.
// Source:   design 6 (results).
#pragma once

#include <string>

#include "core/base/result.h"
#include "sim/run/run.h"
#include "sim/trace/trace.h"

namespace mortar::sim {

struct ShowFiles {
    std::string trace;  // "-" = the standard output; empty = none
    std::string page;
    bool any() const { return !trace.empty() || !page.empty(); }
};

// As run_seed; of a violation the trace says what led to it. repeat: the command that gives the same run.
RunReport run_recorded(const RunOptions& options, const std::string& repeat, StackPool& stacks,
                       Trace& trace);

// The explanation of a violation, a line each; nothing when there is none.
std::string text_of(const std::vector<Reason>& because);
Result<void> write_trace(const Trace& trace, const std::string& path);
Result<void> write_page(const Trace& trace, const std::string& path);
// A page has room for so many messages: the last ones, and those of the record that a violation speaks of.
inline constexpr std::size_t PAGE_MESSAGES_MAX = 60'000;
std::string page_of(const Trace& trace, std::size_t messages_max = PAGE_MESSAGES_MAX);
Result<void> write_files(const Trace& trace, const ShowFiles& files);

struct ReportOptions {
    std::string program;  // for the line that repeats a run
    ShowFiles files;
    bool is_verbose = false;
};

}  // namespace mortar::sim
