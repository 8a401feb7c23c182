// The settings that a topic can have, and their valid values. Names, types and ranges are those of Apache Kafka.
// Errors: INVALID_CONFIG.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "core/base/cleanup_policy.h"
#include "core/base/result.h"
#include "core/base/topic_settings.h"

namespace mortar {

inline constexpr const char* SETTING_BATCH_BYTES = "max.message.bytes";
inline constexpr const char* SETTING_COMPRESSION = "compression.type";
inline constexpr const char* SETTING_DECOMPRESSED_BYTES = "max.decompressed.message.bytes";
inline constexpr const char* SETTING_TIMESTAMP_TYPE = "message.timestamp.type";
inline constexpr const char* SETTING_TIMESTAMP_BEFORE = "message.timestamp.before.max.ms";
inline constexpr const char* SETTING_TIMESTAMP_AFTER = "message.timestamp.after.max.ms";
inline constexpr const char* SETTING_TIMESTAMP_DIFFERENCE = "message.timestamp.difference.max.ms";
inline constexpr const char* SETTING_IN_SYNC_REPLICAS = "min.insync.replicas";

struct SettingDefinition {
    enum class Type : std::uint8_t { BOOLEAN, STRING, INT, LONG, RATIO, LIST };

    std::string_view name;
    Type type = Type::STRING;
    // Nothing if it depends on the cluster, or if Kafka 4 no longer has the setting.
    std::optional<std::string_view> default_value = {};
    std::int64_t min = 0;
    std::int64_t max = INT64_MAX;   // within the range of its type
    std::string_view choices = {};  // of a STRING, as a list; empty: any
    std::string_view effect = {};   // empty: it is only stored
};

// Ordered by name.
std::span<const SettingDefinition> setting_definitions();
const SettingDefinition* find_setting(std::string_view name);

// The form in which a value is stored and shown.
Result<std::string> canonical_value(const SettingDefinition& setting, std::string_view value);
// Nothing if it is not set.
std::optional<std::int64_t> number_setting(const TopicSettings& settings, std::string_view name);

// The items of a list are separated by commas.
std::vector<std::string_view> split_setting_list(std::string_view list);
std::string join_setting_list(std::span<const std::string_view> items);

Error invalid_setting(std::string_view name, const std::string& why);

}  // namespace mortar
