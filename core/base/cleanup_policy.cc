#include "core/base/cleanup_policy.h"

#include <algorithm>
#include <charconv>

namespace mortar {
namespace {

template <class Number>
Number setting_or(const TopicSettings& settings, std::string_view name, Number number) {
    const auto found = settings.find(name);
    if (found == settings.end()) return number;
    std::string_view text = found->second;
    if (text.starts_with('+')) text.remove_prefix(1);
    std::from_chars(text.begin(), text.end(), number);
    return number;
}

}  // namespace

CleanupPolicy cleanup_policy(const TopicSettings& settings) {
    if (settings.contains(SETTING_MIRROR_SOURCE)) return {.deletes = false, .is_mirror = true};
    const auto found = settings.find(SETTING_CLEANUP_POLICY);
    if (found == settings.end()) return {};
    return {.compacts = found->second.find("compact") != std::string::npos,
            .deletes = found->second.find("delete") != std::string::npos};
}

CompactionSettings compaction_settings(const TopicSettings& settings) {
    const auto time_ms = [&settings](std::string_view name, std::uint64_t default_ms) {
        return std::min(setting_or(settings, name, default_ms), SETTING_MS_MAX);
    };
    const CompactionSettings defaults;
    const double ratio = setting_or(settings, SETTING_DIRTY_RATIO, defaults.dirty_permille / 1e3);
    return {time_ms(SETTING_DELETE_RETENTION_MS, defaults.delete_retention_ms),
            time_ms(SETTING_MIN_COMPACTION_LAG_MS, defaults.min_lag_ms),
            time_ms(SETTING_MAX_COMPACTION_LAG_MS, defaults.max_lag_ms),
            time_ms(SETTING_SEGMENT_MS, defaults.segment_ms),
            setting_or(settings, SETTING_SEGMENT_BYTES, defaults.segment_bytes),
            static_cast<std::uint32_t>(ratio > 0 ? std::min(ratio, 1.0) * 1e3 : 0)};
}

}  // namespace mortar
