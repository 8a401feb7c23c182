// The commands that run single seeds and report on them: sim --seed and sim replay. Each returns its exit code.
#pragma once

#include <string>
#include <vector>

#include "sim/report/show.h"
#include "sim/run/run.h"

namespace mortar::sim {

int run_once(const RunOptions& options, bool twice, const ReportOptions& shown);

// expects_rare: a file whose run misses one of its rare events fails with EXIT_VACUOUS.
// common: its scenario applies to every file.
int replay(const std::vector<std::string>& paths, const RunOptions& common, bool expects_rare,
           const ReportOptions& shown);

}  // namespace mortar::sim
