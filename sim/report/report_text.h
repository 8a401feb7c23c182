// report_text: what a person reads of one run, whoever made it.
#pragma once

#include <string>
#include <vector>

#include "sim/run/run.h"
#include "sim/trace/trace.h"

namespace mortar::sim {

// What one cause breaks at one moment can be hundreds of records.
inline constexpr std::size_t VIOLATIONS_SHOWN_MAX = 5;

// What the report does not know.
struct ReportNotes {
    bool is_verbose = false;      // adds the parameters, and counts by checker and rare event
    std::string parameters;       // whole lines
    double real_seconds = 0;      // that a simulated run took; 0: it ran in real time
    std::vector<Reason> because;  // what led to the violation
    std::string where;            // what is left of the run, in whole lines
    std::string repeat;           // the command that gives the same run
};

// "clean", "VIOLATION", ...: one line, without its end.
std::string verdict_text(const RunReport& report);
// The verdict first, then what the brokers went through.
std::string report_text(const RunReport& report, const ReportNotes& notes);

}  // namespace mortar::sim
