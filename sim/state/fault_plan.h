// The faults of one run, drawn before it starts.
// Invariant: a plan depends only on the options, the parameters and the clients' names.
#pragma once

#include <string>
#include <vector>

#include "nemesis/fault.h"
#include "sim/base/params.h"
#include "sim/base/run_options.h"

namespace mortar::sim {

struct FaultPlan {
    std::vector<Fault> schedule;        // those of the nemeses by time, then those of the script
    MonoTime clocks_wild_from = NEVER;  // a clock may drift further than leases allow for
    bool disks_fail = false;            // a broker may give up, and is then started again
};

// How long faults are injected.
Duration faults_last(const Params& params);

FaultPlan plan_run(const RunOptions& options, const Params& params,
                   std::vector<std::string> clients);

}  // namespace mortar::sim
