// The targets of a modern group's members: which partitions each shall have in the end.
#pragma once

#include "core/kafka/groups/modern_membership.h"

namespace mortar::kafka {

TopicNames topics_subscribed_in(const ModernMembership& membership);
// The one that most members ask for; uniform wins a tie.
Assignor preferred_assignor(const ModernMembership& membership);
// Whether the targets consist of exactly the partitions that the subscribed topics have now.
bool targets_cover_topics(const ModernMembership& membership, const Catalog& catalog);
void compute_targets(ModernMembership& membership, const Catalog& catalog);

}  // namespace mortar::kafka
