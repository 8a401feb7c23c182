// Gives a run topic ids above 65535 without creating 32,767 topics first: its brokers are restored from the archive of a cluster
// that has used up the short ids. The parameter `long_ids` selects the archive.
#pragma once

#include "sim/state/run_state.h"

namespace mortar::sim {

// Call it before the first start. It steps the world until every broker is restored.
void restore_cluster_with_long_ids(RunState& state);

}  // namespace mortar::sim
