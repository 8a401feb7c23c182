// What the leader reports of a group that keeps a topic from being freed.
#pragma once

#include <cstdint>
#include <string>

namespace mortar {

inline constexpr std::size_t HOLDING_GROUP_COUNT_MAX = 100;  // in health and metrics

struct HoldingGroup {
    std::string topic;
    std::string group;                // that of a Kafka group ends with KAFKA_GROUP_SUFFIX
    std::uint64_t message_count = 0;  // that the topic's policy would otherwise remove
    std::string command;              // that deletes the group
};

}  // namespace mortar
