#include "sim/workload/drawn_settings.h"

#include <algorithm>
#include <array>

#include "core/service/setting_definitions.h"
#include "sim/base/required_uses.h"

namespace mortar::sim {
namespace {

bool is_left_to_caller(std::string_view name) {
    constexpr std::array<std::string_view, 8> NAMES = {
        SETTING_CLEANUP_POLICY,        SETTING_RETENTION_MS,
        SETTING_RETENTION_BYTES,       SETTING_DELETE_RETENTION_MS,
        SETTING_MIN_COMPACTION_LAG_MS, SETTING_DIRTY_RATIO,
        SETTING_MAX_COMPACTION_LAG_MS, SETTING_SEGMENT_MS};
    return std::ranges::count(NAMES, name) > 0 || name == "delay.max.ms" || name == "partitioner";
}

// The values that the workload can live with.
std::pair<std::int64_t, std::int64_t> range_of(const SettingDefinition& setting,
                                               const Params& params) {
    constexpr std::int64_t BATCH_BYTES_MAX = 200'000;
    constexpr std::int64_t CLOCKS_APART_MS_MAX = std::int64_t{3} * 24 * 3600 * 1000;
    constexpr std::int64_t QUICK_LEVEL_MAX = 9;
    const std::int64_t max = std::min<std::int64_t>(
        setting.max, setting.type == SettingDefinition::Type::INT ? INT32_MAX : INT64_MAX);
    if (setting.name == SETTING_IN_SYNC_REPLICAS) return {1, params["nodes"]};
    if (setting.name.ends_with("message.bytes")) return {BATCH_BYTES_MAX, max};
    if (setting.name.starts_with("message.timestamp")) return {CLOCKS_APART_MS_MAX, max};
    if (setting.name.ends_with(".level")) return {1, QUICK_LEVEL_MAX};
    return {setting.min, max};
}

std::string draw_value(const SettingDefinition& setting, const Params& params, Rng& rng) {
    using Type = SettingDefinition::Type;
    if (setting.type == Type::INT || setting.type == Type::LONG) {
        const auto [min, max] = range_of(setting, params);
        return std::to_string(rng.one_in(4) ? max : rng.between(min, std::min(max, min + 4096)));
    }
    // These do nothing while remote.storage.enable is false.
    const bool is_harmless = setting.effect.empty() || setting.name.starts_with("remote.log.");
    if (setting.type == Type::BOOLEAN) return is_harmless && rng.one_in(2) ? "true" : "false";
    const std::vector<std::string_view> choices = split_setting_list(setting.choices);
    return std::string(setting.choices.empty() ? setting.default_value.value_or("3.0")
                                               : choices[rng.below(choices.size())]);
}

// The values that the workload can live with.
std::pair<std::int64_t, std::int64_t> group_range_of(const SettingDefinition& setting) {
    if (setting.name.ends_with("heartbeat.interval.ms")) return {setting.min, 1'000};
    if (setting.name.ends_with("session.timeout.ms")) return {2'000, 6'000};
    if (setting.name == "processing.max.ms") return {600'000, setting.max};
    if (setting.name == "share.delivery.count.limit") return {4, 10};
    if (setting.name == "max.held") return {setting.min, 16};
    return {setting.min, std::min(setting.max, setting.min + 2'000)};
}

std::string draw_group_value(const SettingDefinition& setting, Rng& rng) {
    using Type = SettingDefinition::Type;
    if (setting.type == Type::INT) {
        const auto [min, max] = group_range_of(setting);
        return std::to_string(rng.between(min, max));
    }
    if (setting.type == Type::BOOLEAN) return rng.one_in(2) ? "true" : "false";
    const std::vector<std::string_view> choices = split_setting_list(setting.choices);
    return std::string(setting.choices.empty() ? setting.default_value.value_or("")
                                               : choices[rng.below(choices.size())]);
}

}  // namespace

TopicSettings draw_group_settings(GroupKind kind, Rng& rng) {
    TopicSettings settings;
    for (const SettingDefinition* setting : group_setting_definitions(kind)) {
        const bool is_callers =
            setting->name == "mode" || setting->name == "errors.deadletterqueue.topic.name";
        if (!is_callers && rng.one_in(2))
            settings[std::string(setting->name)] = draw_group_value(*setting, rng);
    }
    return settings;
}

std::vector<kafka_wire::ConfigChange> draw_topic_settings(const Params& params, Rng& rng) {
    std::vector<kafka_wire::ConfigChange> settings;
    if (params["topic_settings"] == 0) return settings;
    for (const SettingDefinition& setting : setting_definitions()) {
        // The codec changes most, so it is always drawn.
        if (setting.name == SETTING_COMPRESSION ||
            (!is_left_to_caller(setting.name) && rng.one_in(2)))
            settings.push_back(
                {.name = std::string(setting.name), .value = draw_value(setting, params, rng)});
    }
    return settings;
}

}  // namespace mortar::sim
