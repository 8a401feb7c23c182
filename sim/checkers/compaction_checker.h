// The checkers of compaction: 110 and 111. They watch every topic, whichever workload compacts it.
#pragma once

#include "sim/checkers/disk_checkers.h"
#include "sim/observe/log_history.h"

namespace mortar::sim {

inline constexpr int SWITCH_CHECKER = 111;

// It tells the history what compaction has removed.
std::unique_ptr<Checker> make_compaction_checker(const WorldView& world, const SimWorld& clock,
                                                 LogHistory& history, Violations& violations);
std::unique_ptr<DiskChecker> make_switch_checker(const WorldView& world,
                                                 std::shared_ptr<DurableLogs> logs,
                                                 Violations& violations);

}  // namespace mortar::sim
