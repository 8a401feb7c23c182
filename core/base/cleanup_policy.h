// What a topic's settings say about compaction. Names and defaults are those of Apache Kafka.
#pragma once

#include <cstdint>

#include "core/base/topic_settings.h"

namespace mortar {

inline constexpr const char* SETTING_CLEANUP_POLICY = "cleanup.policy";
inline constexpr const char* SETTING_DELETE_RETENTION_MS = "delete.retention.ms";
inline constexpr const char* SETTING_MIN_COMPACTION_LAG_MS = "min.compaction.lag.ms";
inline constexpr const char* SETTING_MAX_COMPACTION_LAG_MS = "max.compaction.lag.ms";
inline constexpr const char* SETTING_DIRTY_RATIO = "min.cleanable.dirty.ratio";
inline constexpr const char* SETTING_SEGMENT_MS = "segment.ms";
inline constexpr const char* SETTING_SEGMENT_BYTES = "segment.bytes";

// Only IMPORT sets these (core/import/mirror_admin.h). A promotion replaces the first three by the last.
inline constexpr const char* SETTING_MIRROR_SOURCE = "mirror.source";
inline constexpr const char* SETTING_MIRROR_CREATED = "mirror.created.ms";
inline constexpr const char* SETTING_MIRROR_FAULT = "mirror.fault";
inline constexpr const char* SETTING_MIRROR_PROMOTED = "mirror.promoted";
inline constexpr const char* MIRROR_REFUSAL =
    "the topic is a read-only mirror of another cluster until mortarmq-migrate promote";

// A longer time would overflow the broker's clock.
inline constexpr std::uint64_t SETTING_MS_MAX = std::uint64_t{100} * 365 * 86'400'000;

struct CleanupPolicy {
    bool compacts = false;
    bool deletes = true;     // retention.ms and retention.bytes apply
    bool is_mirror = false;  // it does neither, and is trimmed as its source is
    bool operator==(const CleanupPolicy&) const = default;
};
CleanupPolicy cleanup_policy(const TopicSettings& settings);

// Times are at most SETTING_MS_MAX.
struct CompactionSettings {
    std::uint64_t delete_retention_ms = 86'400'000;
    std::uint64_t min_lag_ms = 0;
    std::uint64_t max_lag_ms = SETTING_MS_MAX;
    std::uint64_t segment_ms = 604'800'000;
    std::uint64_t segment_bytes = std::uint64_t{1} << 30;
    std::uint32_t dirty_permille = 500;
};
CompactionSettings compaction_settings(const TopicSettings& settings);

}  // namespace mortar
