// Connects the drills to a run.
#pragma once

#include "nemesis/nemesis.h"
#include "sim/run/damage_budget.h"

namespace mortar::sim {

// Runs the drill, acceptance test and regression script that the parameters name, and reports a failure as a violation. False if
// the run has none. The first two need a cluster and the built-in clients. on_down: after a broker was killed.
bool run_drill(RunState& state, FaultRunner& faults, const DamageBudget& budget,
               const std::function<void(SimNode&)>& on_down);

}  // namespace mortar::sim
