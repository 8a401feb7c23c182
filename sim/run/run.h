// run: one seed from start to verdict: world, broker lives, workload, faults, checkers, drain.
// Shape:    parameters are drawn from the seed (swarm); a pin replaces one by name. Phases: faults on for duration_s, then
//           healing, then a drain in which every group must settle everything, then a graceful stop and a last look.
// Errors:   the verdict is the exit code of the program: 0 clean, 1 violation, 3 vacuous, 4 non-determinism, 5 harness fault.
// Source:   design 6 (swarm, results).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/env/fiber.h"
#include "sim/base/run_options.h"
#include "sim/base/run_report.h"

namespace mortar::sim {

// Never throws; the pool is reused over runs.
RunReport run_seed(const RunOptions& options, StackPool& stacks);

// How far the run of this process is: for a signal handler that tells of a failed assertion.
struct RunProgress {
    std::uint64_t steps = 0;
    std::uint64_t events = 0;
    std::int64_t time_us = 0;
};
RunProgress run_progress();

bool known_nemeses(const std::string& nemesis);
// Those that such runs may have: what is named, and of a swarm all that it may draw.
std::vector<std::string> possible_families(const RunOptions& options);
std::vector<std::pair<std::string, std::string>> nemesis_help();
// "build/bin/sim --seed 7 --nemesis kill,power": the one line that repeats the run where program was started.
std::string reproduce_line(const std::string& program, const RunOptions& options);

}  // namespace mortar::sim
