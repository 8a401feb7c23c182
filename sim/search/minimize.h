// minimize: a failing run, shrunk while the same checker reports the same broken promise.
// Shape:    the run becomes data: every parameter pinned, every fault a line. Worker processes try runs with less of it (fewer
//           faults, clients, messages, less time, plainer parameters), and the cheapest that still fails is where all go on.
//           The seed then only decides interleavings, and may be replaced as well.
// Units:    an event is what a reader of the run sees (RunReport::events), a step one turn of the world.
// Bounded:  by limits.time, by a number of tries in all and one of tries without progress; SIGINT and SIGTERM end it early, with the best so far.
//           A run that the signal may have reached counts for nothing. After the tries, and within limits.time, the result runs
//           once without each fault, and loses those that it does not need.
// Errors:   an exit code as of a run: 0 and 3 when the seed does not fail, 4 when it fails and does not do so twice. 130 or 143
//           when a signal has spoiled the first run.
// Source:   design 6 (results).
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "sim/run/run.h"
#include "sim/run/seed_file.h"

namespace mortar::sim {

struct MinimizeLimits {
    std::chrono::milliseconds time = std::chrono::minutes(2);
    unsigned jobs = 1;
    // In a row, none of which got it smaller; and some more for each event that is left.
    std::uint64_t idle_tries_max = 4'000;
    // In all; with one job the result then depends on nothing else. 0 = no limit.
    std::uint64_t tries_max = 0;
};

struct RunSize {
    std::uint64_t faults = 0;  // that were planned until the violation
    std::uint64_t clients = 0;
    std::uint64_t brokers = 0;
    std::int64_t simulated_ms = 0;  // of which the first second is the operator's work
    std::uint64_t events = 0;
    std::uint64_t steps = 0;
};

struct Minimized {
    int exit_code = EXIT_CLEAN;  // of the seed
    SeedFile file;               // fails by itself; only when exit_code is EXIT_VIOLATION
    Violation violation;
    RunSize before;
    RunSize after;
    std::uint64_t tries = 0;
    double real_seconds = 0;
    bool is_confirmed = false;  // by a second run of the file, which a signal can prevent
};

// Forks, so the process must have no threads.
Minimized minimize(const RunOptions& options, const MinimizeLimits& limits);
// "91 faults -> 2, 8 clients -> 1, ...": what was removed, one line.
std::string describe_removed(const Minimized& minimized);

// The command: minimises, writes the file, tells. Returns the exit code of the program.
int minimize_to_file(const RunOptions& options, const MinimizeLimits& limits,
                     const std::string& path, const std::string& program);

// Each .seed file in this folder, N.seed, gets a small one beside it: N.min.seed. What has one already is left alone. For
// what a sweep saved: a file a kind of failure. SIGINT and SIGTERM end it after the file in hand.
void minimize_folder(const std::string& folder, const MinimizeLimits& limits,
                     const std::string& program,
                     const std::shared_ptr<const Scenario>& scenario = nullptr);

}  // namespace mortar::sim
