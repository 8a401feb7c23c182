// What a named token may do with a Kafka group. As a native group belongs to its topic, a Kafka group belongs to all that it uses.
#pragma once

#include "core/kafka/group_topics.h"

namespace mortar::kafka {

bool may_consume_all(const Permissions& permissions, const TopicNames& topics);
bool may_use_group(const Permissions& permissions, std::string_view group,
                   const TopicNames& topics);

// Whether the token may start a group with these topics. The first user of a name keeps out all tokens that cannot read its
// topics. So a token without group patterns cannot take a name from the consumers whose patterns ask for it.
bool may_start_group(const Permissions& permissions, std::string_view group,
                     const TopicNames& topics, const TokenTable& tokens);

}  // namespace mortar::kafka
