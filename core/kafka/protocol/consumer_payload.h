// What classic consumers put into JoinGroup and SyncGroup. Clients wrote these bytes, and nothing has checked them.
// Owns: what is parsed borrows from the bytes.
#pragma once

#include "core/kafka/protocol/messages/modern_groups.h"

namespace mortar::kafka {

struct ClassicSubscription {
    std::int16_t version = 0;
    std::vector<std::string_view> topics = {};
    std::vector<TopicOf<std::int32_t>> owned =
        {};  // what a cooperative member keeps while it joins
    NullableString rack = {};
};

struct ClassicAssignment {
    std::vector<TopicOf<std::int32_t>> topics;
    bool has_user_data = false;
};

std::optional<ClassicSubscription> parse_subscription(ByteSpan bytes);
// No bytes are an empty assignment.
std::optional<ClassicAssignment> parse_assignment(ByteSpan bytes);
// In a version that the sender of this subscription can read.
ByteVector encode_assignment(const PartitionsByTopic& topics, ByteSpan subscription);

}  // namespace mortar::kafka
