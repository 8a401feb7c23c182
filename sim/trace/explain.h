// explain: the shortest chain of events that leads to a violation, in plain words.
// Shape:    a violation names the record, log or group that it is about. Of what lies in its causal past those events
//           are told that made the record, copied it and answered for it, and the faults and elections between; the least
//           telling ones are dropped until EXPLANATION_LINES_MAX are left.
// Source:   design 6 (results).
#pragma once

#include <vector>

#include "sim/trace/trace.h"

namespace mortar::sim {

inline constexpr std::size_t EXPLANATION_LINES_MAX = 12;

// It marks the events of a script's own cluster. The run stands still meanwhile, so they all have the same time.
inline constexpr std::string_view SCRIPT_CLUSTER = "the script's cluster: ";

// Of the first violation, by time; nothing when there is none. The trace is sorted.
std::vector<Reason> explain(const Trace& trace);

}  // namespace mortar::sim
