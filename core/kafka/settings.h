// Kafka's names for the settings of a topic and a broker. Only a topic's retention can be changed.
#pragma once

#include "core/kafka/controller.h"
#include "core/kafka/messages/configs.h"

namespace mortar::kafka {

struct Setting {
    std::string_view name;
    std::string value;
    bool is_default = true;
    bool is_read_only = true;
};

std::vector<Setting> topic_settings(const Topic& topic, const Config& config);
std::vector<Setting> broker_settings(const Config& config);

// A setting other than retention is accepted, and not stored, if the broker already keeps its promise. INVALID_CONFIG, INVALID_REQUEST.
Status parse_settings(std::span<const ConfigChange> changes, std::uint16_t partition_count,
                      const Config& config, RetentionChange& retention);

}  // namespace mortar::kafka
