// The assignors of modern groups. Each gives every partition to exactly one subscriber of its topic.
// range:   splits each topic into consecutive ranges, so that topics with equal partition counts and subscribers are split alike.
// uniform: leaves partitions where they are, until a member has two more than another that could take one of them.
#pragma once

#include "core/kafka/protocol/partition_set.h"

namespace mortar::kafka {

// The numbers are stored.
enum class Assignor : std::uint8_t { ANY = 0, UNIFORM = 1, RANGE = 2 };

std::optional<Assignor> assignor_named(std::string_view name);
std::string_view assignor_name(Assignor assignor);

struct AssignedTopic {
    TopicId topic_id;
    std::uint16_t partition_count = 0;
    std::vector<std::size_t> subscribers = {};  // indexes of members, ascending, and at least one
};

// `previous` and the result have an entry for each member. The order of topics and members breaks ties.
std::vector<PartitionSet> assign_partitions(Assignor assignor,
                                            const std::vector<AssignedTopic>& topics,
                                            const std::vector<PartitionSet>& previous);

}  // namespace mortar::kafka
