// `cluster members`, `cluster change` and `cluster cancel`: show and change the nodes of a running cluster.
#pragma once

#include "tools/programs/cli/arguments.h"

namespace mortar::cli {

void add_cluster_member_commands(cmdline::App& cluster, Invocation& invocation);

// As the command line has it. INVALID_ARGUMENT quotes the text.
Result<NodeId> parse_node_id(const std::string& text);

}  // namespace mortar::cli
