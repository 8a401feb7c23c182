#include "core/kafka/protocol/record_rules.h"

#include <algorithm>
#include <utility>

#include "core/base/cleanup_policy.h"
#include "core/batch/kafka_cursor.h"
#include "core/kafka/protocol/unpacked_batch.h"
#include "core/service/setting_definitions.h"

namespace mortar::kafka {
namespace {

Status breaks_setting(Code code, const std::string& fact, const char* name, std::int64_t limit) {
    return {code, fact + ", and the topic's " + name + " is " + std::to_string(limit)};
}

std::uint64_t distance_ms(std::int64_t one, std::int64_t other) {
    return static_cast<std::uint64_t>(std::max(one, other)) -
           static_cast<std::uint64_t>(std::min(one, other));
}

bool admits_timestamp(const RecordRules& rules, std::int64_t unix_ms, std::int64_t now_unix_ms) {
    const std::int64_t limit = unix_ms > now_unix_ms ? rules.after_ms_max : rules.before_ms_max;
    return rules.uses_append_time || unix_ms == -1 || limit == INT64_MAX ||
           std::cmp_less_equal(distance_ms(unix_ms, now_unix_ms), limit);
}

Status check_timestamp(const RecordRules& rules, std::int64_t unix_ms, std::int64_t now_unix_ms) {
    if (admits_timestamp(rules, unix_ms, now_unix_ms)) return {};
    const bool is_ahead = unix_ms > now_unix_ms;
    return breaks_setting(Code::INVALID_TIMESTAMP,
                          "a timestamp is " + std::to_string(distance_ms(unix_ms, now_unix_ms)) +
                              " ms from the leader's clock",
                          is_ahead ? SETTING_TIMESTAMP_AFTER : SETTING_TIMESTAMP_BEFORE,
                          is_ahead ? rules.after_ms_max : rules.before_ms_max);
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

Status RecordRules::check_sent(std::size_t sent_bytes) const {
    if (std::cmp_greater(sent_bytes, batch_bytes_max))
        return breaks_setting(Code::MESSAGE_TOO_LARGE,
                              "the batch has " + std::to_string(sent_bytes) + " bytes",
                              SETTING_BATCH_BYTES, batch_bytes_max);
    if (is_mirror) return {Code::POLICY_VIOLATION, MIRROR_REFUSAL};
    return {};
}

SizeLimits RecordRules::size_limits(const BatchHead& head) const {
    if (head.compression == Compression::NONE) return {};
    SizeLimits limits{static_cast<std::uint64_t>(decompressed_bytes_max)};
    // It will be stored decompressed, and no way of storing it has room for more.
    if (compression == Compression::NONE)
        limits.body_bytes_max = std::min<std::uint64_t>(static_cast<std::uint64_t>(batch_bytes_max),
                                                        UnpackedBatch::DECOMPRESSED_BYTES_MAX);
    return limits;
}

Status RecordRules::check_sizes(const BatchHead& head, const BatchSummary& summary) const {
    const SizeLimits limits = size_limits(head);
    if (limits.admit(summary)) return {};
    if (summary.largest_message_bytes > limits.message_bytes_max)
        return breaks_setting(Code::INVALID_RECORD,
                              "the record at index " +
                                  std::to_string(summary.largest_message_index) + " has " +
                                  std::to_string(summary.largest_message_bytes) + " bytes",
                              SETTING_DECOMPRESSED_BYTES, decompressed_bytes_max);
    const bool is_topic_limit = std::cmp_equal(limits.body_bytes_max, batch_bytes_max);
    return {Code::MESSAGE_TOO_LARGE,
            std::string("with the topic's compression.type uncompressed, the batch exceeds ") +
                (is_topic_limit ? "its max.message.bytes of " : "the limit of ") +
                std::to_string(limits.body_bytes_max)};
}

Status RecordRules::check(const BatchHead& head, const BatchSummary& summary,
                          std::size_t sent_bytes, std::int64_t now_unix_ms) const {
    if (Status status = check_sent(sent_bytes); !status.ok()) return status;
    if (Status status = check_sizes(head, summary); !status.ok()) return status;
    // As in Kafka, a wrong timestamp is reported first, unless its own record lacks a needed key.
    const TimestampRange& range = needs_keys ? summary.keyed_timestamps : summary.timestamps;
    if (range.lowest <= range.highest) {
        for (const std::int64_t unix_ms : {range.lowest, range.highest}) {
            if (Status status = check_timestamp(*this, unix_ms, now_unix_ms); !status.ok())
                return status;
        }
    }
    if (needs_keys && summary.has_null_key)
        return {Code::INVALID_RECORD, "the topic is compacted, so each record needs a key"};
    return {};
}

Result<RecordErrors> RecordRules::find_faults(Yielder& yielder, CodecPool& pool,
                                              const BatchView& batch, std::int64_t now_unix_ms,
                                              std::size_t count_max) const {
    const std::uint64_t message_bytes_max = size_limits(batch).message_bytes_max;
    RecordErrors faults;
    BatchCursor cursor(batch, &pool);
    while (faults.size() < count_max) {
        if (!MORTAR_TRY(cursor.next(yielder))) break;
        const auto index = static_cast<std::int32_t>(cursor.index());
        if (cursor.message_bytes() > message_bytes_max) {
            faults.push_back(
                {index, "the record exceeds the topic's max.decompressed.message.bytes"});
            break;
        }
        MORTAR_TRY(cursor.check(yielder));
        if (needs_keys && cursor.has_null_key()) {
            faults.push_back({index, "the topic is compacted, so the record needs a key"});
        } else if (!admits_timestamp(*this, cursor.timestamp_unix_ms(), now_unix_ms)) {
            faults.push_back(
                {index, cursor.timestamp_unix_ms() > now_unix_ms
                            ? "the record's timestamp is too far in the future for the topic"
                            : "the record's timestamp is too far in the past for the topic"});
        }
    }
    return faults;
}

}  // namespace mortar::kafka
