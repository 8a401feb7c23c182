// The settings that were given to a topic, by Kafka's names. core/service/setting_definitions.h says what they mean.
#pragma once

#include <map>
#include <string>

#include "core/base/bytes.h"

namespace mortar {

using TopicSettings = std::map<std::string, std::string, std::less<>>;

// Of one topic, encoded.
inline constexpr std::size_t TOPIC_SETTINGS_BYTES_MAX = 4096;

// These two are enforced through the topic's RetentionPolicy.
inline constexpr const char* SETTING_RETENTION_MS = "retention.ms";
inline constexpr const char* SETTING_RETENTION_BYTES = "retention.bytes";  // of each partition

// A u16 count, then each name and value with a u16 length.
void encode_settings(ByteWriter& writer, const TopicSettings& settings);
std::size_t settings_bytes(const TopicSettings& settings);
// Leaves the reader failed unless the names ascend and all fits the limit.
TopicSettings decode_settings(ByteReader& reader);

}  // namespace mortar
