// unacknowledged: finds the records that the cluster kept although no client received an acknowledgement for them. That is legal,
// and it is where an application that sends again creates duplicates.
// Shape:     at the end of the run, each range of such records becomes a NODE event "unacknowledged" of the trace. Its first span
//            is the range; a second one is an acknowledged record with the same key and value as one of them.
// Invariant: it judges nothing and does not change the run.
#pragma once

#include <memory>

#include "sim/serve/gateway.h"
#include "sim/state/run_state.h"

namespace mortar::sim {

// The run must have a trace.
std::unique_ptr<Checker> make_unacknowledged_finder(RunState& state, const Gateway& gateway);

}  // namespace mortar::sim
