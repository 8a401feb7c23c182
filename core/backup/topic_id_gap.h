// Running clients may know topics that were created after the backup, and name them only by id. A restored cluster therefore
// leaves a gap in its topic ids, and such a client gets UNKNOWN_TOPIC instead of another topic.
#pragma once

#include "core/env/env.h"
#include "core/meta/catalog.h"

namespace mortar::backup {

// Returns how many topics' ids it skipped. The result is the same on all nodes of a cluster.
std::uint32_t skip_topic_ids(Fiber& fiber, Env& env, Catalog& catalog, bool is_single_node);

}  // namespace mortar::backup
