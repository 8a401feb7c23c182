#include "core/kafka/protocol/record_rules.h"

#include <algorithm>
#include <utility>

#include "core/base/cleanup_policy.h"
#include "core/service/setting_definitions.h"

namespace mortar::kafka {
namespace {

Status breaks_setting(Code code, const std::string& fact, const char* name, std::int64_t limit) {
    return {code, fact + ", and the topic's " + name + " is " + std::to_string(limit)};
}

Status check_timestamp(const RecordRules& rules, std::int64_t unix_ms, std::int64_t now_unix_ms) {
    const bool is_ahead = unix_ms > now_unix_ms;
    const std::int64_t limit = is_ahead ? rules.after_ms_max : rules.before_ms_max;
    const std::uint64_t distance = static_cast<std::uint64_t>(std::max(unix_ms, now_unix_ms)) -
                                   static_cast<std::uint64_t>(std::min(unix_ms, now_unix_ms));
    if (limit == INT64_MAX || std::cmp_less_equal(distance, limit)) return {};
    return breaks_setting(
        Code::INVALID_TIMESTAMP,
        "a timestamp is " + std::to_string(distance) + " ms from the leader's clock",
        is_ahead ? SETTING_TIMESTAMP_AFTER : SETTING_TIMESTAMP_BEFORE, limit);
}

std::optional<Compression> compression_of(const TopicSettings& settings) {
    const auto type = settings.find(SETTING_COMPRESSION);
    if (type == settings.end()) return std::nullopt;
    const auto* name = std::ranges::find(COMPRESSION_NAMES, std::string_view(type->second));
    if (name == COMPRESSION_NAMES.end()) return std::nullopt;
    return static_cast<Compression>(name - COMPRESSION_NAMES.begin());
}

}  // namespace

RecordRules::RecordRules(const TopicSettings& settings) {
    if (settings.empty()) return;
    const auto number = [&settings](std::string_view name, std::int64_t otherwise) {
        return number_setting(settings, name).value_or(otherwise);
    };
    batch_bytes_max = number(SETTING_BATCH_BYTES, INT64_MAX);
    decompressed_bytes_max = number(SETTING_DECOMPRESSED_BYTES, INT64_MAX);
    const std::int64_t difference = number(SETTING_TIMESTAMP_DIFFERENCE, INT64_MAX);
    before_ms_max = number(SETTING_TIMESTAMP_BEFORE, difference);
    after_ms_max = number(SETTING_TIMESTAMP_AFTER, difference);
    in_sync_count_min = number(SETTING_IN_SYNC_REPLICAS, 1);
    const auto type = settings.find(SETTING_TIMESTAMP_TYPE);
    uses_append_time = type != settings.end() && type->second == "LogAppendTime";
    needs_keys = cleanup_policy(settings).compacts;
    is_mirror = settings.contains(SETTING_MIRROR_SOURCE);
    compression = compression_of(settings);
    if (!compression) return;
    if (const auto level = number_setting(
            settings, "compression." + std::string(name_of(*compression)) + ".level"))
        compression_level = static_cast<int>(*level);
}

Status RecordRules::check(const BatchHead& head, const BatchSummary& summary,
                          std::size_t sent_bytes, std::int64_t now_unix_ms) const {
    if (std::cmp_greater(sent_bytes, batch_bytes_max))
        return breaks_setting(Code::MESSAGE_TOO_LARGE,
                              "the batch has " + std::to_string(sent_bytes) + " bytes",
                              SETTING_BATCH_BYTES, batch_bytes_max);
    if (head.compression != Compression::NONE &&
        std::cmp_greater(summary.largest_message_bytes, decompressed_bytes_max))
        return breaks_setting(
            Code::INVALID_RECORD,
            "a record has " + std::to_string(summary.largest_message_bytes) + " bytes",
            SETTING_DECOMPRESSED_BYTES, decompressed_bytes_max);
    if (is_mirror) return {Code::POLICY_VIOLATION, MIRROR_REFUSAL};
    // As in Kafka, a wrong timestamp is reported first, unless its own record lacks a needed key.
    const TimestampRange& range = needs_keys ? summary.keyed_timestamps : summary.timestamps;
    if (!uses_append_time && range.lowest <= range.highest) {
        for (const std::int64_t unix_ms : {range.lowest, range.highest}) {
            if (Status status = check_timestamp(*this, unix_ms, now_unix_ms); !status.ok())
                return status;
        }
    }
    if (needs_keys && summary.has_null_key)
        return {Code::INVALID_RECORD, "the topic is compacted, so each record needs a key"};
    return {};
}

}  // namespace mortar::kafka
