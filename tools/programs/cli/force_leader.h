// `cluster force-leader`: says what a forced election may lose, and permits one on a stopped node.
#pragma once

#include "tools/programs/cli/arguments.h"

namespace mortar::cli {

void add_cluster_force_leader(cmdline::App& cluster, Invocation& invocation);

}  // namespace mortar::cli
