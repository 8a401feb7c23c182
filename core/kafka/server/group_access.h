// What the handlers of both group protocols share.
#pragma once

#include "core/kafka/server/call.h"

namespace mortar::kafka {

// Administering a topic is not enough for a member, which takes partitions from the others. A denial is logged.
bool may_join(const Call& call, std::string_view group, TopicNames topics,
              Coordinator& coordinator);
// A bit for each of Kafka's ACL operations, for a client that may see the group.
std::int32_t operations_on_group(const Call& call, std::string_view name, Coordinator& coordinator);
// Repeating the name of a large group must not multiply the response.
std::vector<std::string_view> distinct(std::vector<std::string_view> names);

}  // namespace mortar::kafka
