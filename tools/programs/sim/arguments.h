// The simulator's command line, parsed and checked.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/cli/bench.h"
#include "sim/search/crashpoints.h"
#include "sim/search/minimize.h"
#include "sim/search/sweep.h"
#include "sim/serve/serve.h"

namespace mortar::sim {

enum class Command : std::uint8_t {
    RUN,
    SWEEP,
    SERVE,
    CRASHPOINTS,
    REPLAY,
    FREEZE,
    HASHES,
    BENCH,
    LIST
};

struct Arguments {
    Command command = Command::RUN;
    RunOptions run;
    ReportOptions shown;
    bool twice = false;
    std::string minimized_path;  // of RUN and REPLAY; empty: do not minimize
    MinimizeLimits limits;
    SweepOptions sweep;  // its range of seeds is also that of HASHES
    bool minimizes_failures = false;
    ServeOptions serve;
    CrashpointOptions crash;
    std::vector<std::string> paths;  // of REPLAY and FREEZE
    bool expects_rare = false;
    std::uint64_t freeze_tries = 1000;
    BenchOptions bench;
    std::string section;  // of LIST
};

// Returns an exit code if there is nothing to run: after printing the help, the version or an error.
std::optional<int> parse_arguments(int argc, char** argv, Arguments& arguments);

}  // namespace mortar::sim
