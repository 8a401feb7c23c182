// Running clients may know topics that were created after the backup, and name them only by id. A restored cluster therefore
// leaves a gap in its topic ids, and such a client gets UNKNOWN_TOPIC instead of another topic.
#pragma once

#include "core/env/env.h"
#include "core/meta/catalog.h"

namespace mortar::backup {

// Both return how many topics' ids they skipped, which is the same on all nodes of a cluster.
// INVALID_CONFIG if no id would be left.
Result<std::uint32_t> skip_topic_ids(Fiber& fiber, Catalog& catalog, std::uint32_t topic_count);
// For an unknown number of lost topics: skips the likeliest ids, and a random number of further ones. The nodes of a cluster can
// agree on that only in storage format 4.
std::uint32_t skip_likely_topic_ids(Fiber& fiber, Env& env, Catalog& catalog, bool is_single_node);

}  // namespace mortar::backup
