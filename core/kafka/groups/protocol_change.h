// Converts a live group between the classic and the modern protocol. Every member keeps its partitions and its generation,
// so it can commit throughout.
#pragma once

#include "core/kafka/groups/modern_membership.h"

namespace mortar::kafka {

// INVALID_ARGUMENT, with the cause, if the broker cannot take over from the group's assignor.
Result<ModernMembership> to_modern(const Membership& classic, const Catalog& catalog);

// Nothing until the group has only classic members, all of one generation. The result has no leader, so it must rebalance.
std::optional<Membership> to_classic(const ModernMembership& modern, const Catalog& catalog);

}  // namespace mortar::kafka
