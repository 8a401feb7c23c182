// Makes the computation of a run's brokers take simulated time, and checks the length of their turns.
#pragma once

#include "sim/state/run_state.h"

namespace mortar::sim {

// Does nothing if the parameter work_scale is 0.
void charge_for_work(RunState& state);

}  // namespace mortar::sim
