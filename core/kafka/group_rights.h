// What a named token may do with a Kafka group. As a native group belongs to its topic, a Kafka group belongs to all that it uses.
// A user's ACLs name the group itself, so the group's topics do not matter to it.
#pragma once

#include "core/kafka/group_topics.h"

namespace mortar::kafka {

// Whether its rights name the group, as opposed to covering every group.
bool reserves_group(const Permissions& permissions, std::string_view group);
bool may_consume_all(const Permissions& permissions, const TopicNames& topics);
// It needs all topics that members subscribe to. Offsets may be left over in a topic that it cannot read, so one of the
// group's topics is enough for the rest, and so is a pattern that reserves the name.
bool may_use_group(const Permissions& permissions, std::string_view group, GroupTopics& groups);
// A token that cannot read all of a group's topics must keep to them, or it could lock out those that can.
bool may_add_topics(const Permissions& permissions, std::string_view group,
                    const TopicNames& current, const TopicNames& added);

// Whether the token may start a group with these topics. The first user of a name keeps out all tokens that cannot read its
// topics. So a token without group patterns cannot take a name from the consumers whose patterns ask for it.
bool may_start_group(const Permissions& permissions, std::string_view group,
                     const TopicNames& topics, const TokenTable& tokens);

}  // namespace mortar::kafka
