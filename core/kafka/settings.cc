#include "core/kafka/settings.h"

#include <array>
#include <charconv>
#include <set>

#include "core/kafka/stored_message.h"

namespace mortar::kafka {
namespace {

// They tune Kafka's files, or its compaction, and change nothing that a client of a topic without compaction can see.
constexpr std::array<std::string_view, 16> STORAGE_HINTS = {"compression.type",
                                                            "delete.retention.ms",
                                                            "file.delete.delay.ms",
                                                            "flush.messages",
                                                            "flush.ms",
                                                            "index.interval.bytes",
                                                            "max.compaction.lag.ms",
                                                            "min.cleanable.dirty.ratio",
                                                            "min.compaction.lag.ms",
                                                            "preallocate",
                                                            "segment.bytes",
                                                            "segment.index.bytes",
                                                            "segment.jitter.ms",
                                                            "segment.ms",
                                                            "message.format.version",
                                                            "message.downconversion.enable"};

constexpr std::array<std::string_view, 6> COMPRESSION_TYPES = {"producer", "uncompressed", "gzip",
                                                               "snappy",   "lz4",          "zstd"};

struct FixedSetting {
    std::string_view name;
    std::string_view value;
};
constexpr std::array FIXED_SETTINGS = {FixedSetting{"cleanup.policy", "delete"},
                                       FixedSetting{"message.timestamp.type", "CreateTime"},
                                       FixedSetting{"unclean.leader.election.enable", "false"}};
// About Kafka's default. A lower max.message.bytes is meant to refuse records, which the broker would not do.
constexpr std::int64_t RAISED_MESSAGE_BYTES_MIN = 1'000'000;
// A longer age would overflow the broker's clock, and counts as no limit.
constexpr std::uint64_t RETENTION_MS_MAX = std::uint64_t{100} * 365 * 86'400'000;

std::size_t majority_of(const Config& config) {
    return config.peers.size() / 2 + 1;
}

Setting limit_setting(std::string_view name, std::uint64_t limit) {
    return {name, limit == 0 ? "-1" : std::to_string(limit), limit == 0, false};
}

Status bad_setting(const ConfigChange& change, const std::string& why) {
    return {Code::INVALID_CONFIG, std::string(change.name) + " " + why};
}

Status parse_number(const ConfigChange& change, std::int64_t min, std::uint64_t max,
                    std::int64_t& number) {
    std::string_view text = change.value.value_or("");
    text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
    text = text.substr(0, text.find_last_not_of(' ') + 1);
    const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
    if (error == std::errc() && end == text.end() && number >= min &&
        std::cmp_less_equal(number, max))
        return {};
    return bad_setting(
        change, "must be a number from " + std::to_string(min) + " to " + std::to_string(max));
}

// Kafka's "no limit" is -1, and ours is 0.
Status parse_limit(const ConfigChange& change, std::uint64_t factor, std::uint64_t max,
                   std::optional<std::uint64_t>& limit) {
    std::int64_t number = -1;
    if (change.operation == ConfigChange::Operation::SET) {
        if (Status parsed = parse_number(change, -1, INT64_MAX, number); !parsed.ok())
            return parsed;
    }
    const auto value = static_cast<std::uint64_t>(number);
    limit = value > max / factor ? 0 : std::max<std::uint64_t>(value * factor, 1);
    return {};
}

Status check_unstored(const ConfigChange& change, const Config& config) {
    if (change.operation == ConfigChange::Operation::DELETE) return {};
    if (change.name == "compression.type" &&
        std::ranges::count(COMPRESSION_TYPES, change.value.value_or("")) == 0)
        return bad_setting(change, "must be producer, uncompressed, gzip, snappy, lz4 or zstd");
    if (std::ranges::count(STORAGE_HINTS, change.name) > 0) return {};
    std::int64_t number = 0;
    if (change.name == "min.insync.replicas")
        return parse_number(change, 1, majority_of(config), number);
    if (change.name == "max.message.bytes")
        return parse_number(change, RAISED_MESSAGE_BYTES_MIN, MESSAGE_BYTES_MAX, number);
    const auto* fixed = std::ranges::find(FIXED_SETTINGS, change.name, &FixedSetting::name);
    if (fixed == FIXED_SETTINGS.end())
        return bad_setting(change, "is not a topic setting of MortarMQ");
    if (change.value == fixed->value) return {};
    return bad_setting(change, "can only be " + std::string(fixed->value) + " in MortarMQ");
}

}  // namespace

std::vector<Setting> topic_settings(const Topic& topic, const Config& config) {
    const RetentionPolicy& policy = topic.retention.policy;
    const std::uint64_t partition_bytes =
        policy.max_bytes == 0 ? 0 : (policy.max_bytes - 1) / topic.partition_count + 1;
    std::vector<Setting> settings{limit_setting("retention.ms", policy.max_age_ms),
                                  limit_setting("retention.bytes", partition_bytes),
                                  {"compression.type", "uncompressed"},
                                  {"max.message.bytes", std::to_string(MESSAGE_BYTES_MAX)},
                                  {"min.insync.replicas", std::to_string(majority_of(config))}};
    for (const FixedSetting& fixed : FIXED_SETTINGS)
        settings.push_back({fixed.name, std::string(fixed.value)});
    return settings;
}

std::vector<Setting> broker_settings(const Config& config) {
    return {{"auto.create.topics.enable", config.kafka_auto_create_topics ? "true" : "false"},
            {"default.replication.factor", std::to_string(config.peers.size())},
            {"delete.topic.enable", "true"},
            {"group.initial.rebalance.delay.ms",
             std::to_string(config.kafka_initial_rebalance_delay_ms)},
            {"group.max.session.timeout.ms", std::to_string(SESSION_TIMEOUT_MAX.to_ms())},
            {"group.max.size", std::to_string(config.group_members_max)},
            {"group.min.session.timeout.ms", std::to_string(SESSION_TIMEOUT_MIN.to_ms())},
            {"log.retention.bytes", "-1"},
            {"log.retention.ms", "-1"},
            {"message.max.bytes", std::to_string(MESSAGE_BYTES_MAX)},
            {"min.insync.replicas", std::to_string(majority_of(config))},
            {"num.partitions", std::to_string(config.partition_default_count)}};
}

Status parse_settings(std::span<const ConfigChange> changes, std::uint16_t partition_count,
                      const Config& config, RetentionChange& retention) {
    using Operation = ConfigChange::Operation;
    std::set<std::string_view> seen;
    for (const ConfigChange& change : changes) {
        if (!seen.insert(change.name).second)
            return {Code::INVALID_REQUEST, std::string(change.name) + " is named twice"};
        if (change.operation != Operation::SET && change.operation != Operation::DELETE)
            return bad_setting(change, "can only be set or deleted");
        Status status;
        if (change.name == "retention.ms") {
            status = parse_limit(change, 1, RETENTION_MS_MAX, retention.max_age_ms);
        } else if (change.name == "retention.bytes") {
            status = parse_limit(change, partition_count, INT64_MAX, retention.max_bytes);
        } else {
            status = check_unstored(change, config);
        }
        if (!status.ok()) return status;
    }
    return {};
}

}  // namespace mortar::kafka
