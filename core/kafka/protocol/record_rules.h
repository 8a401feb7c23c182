// What a topic's settings demand of the batches of Kafka producers.
#pragma once

#include "core/base/topic_settings.h"
#include "core/batch/kafka_validation.h"
#include "core/kafka/protocol/messages/records.h"

namespace mortar::kafka {

using RecordErrors = std::vector<ProduceResponse::RecordError>;

struct RecordRules {
    RecordRules() = default;
    explicit RecordRules(const TopicSettings& settings);

    // What can be decided before anything is decompressed. sent_bytes: the batch as the producer encoded it.
    // MESSAGE_TOO_LARGE, POLICY_VIOLATION.
    Status check_sent(std::size_t sent_bytes) const;
    // How far the batch needs to be decompressed.
    SizeLimits size_limits(const BatchHead& head) const;
    // OK if size_limits admit the summary. MESSAGE_TOO_LARGE, INVALID_RECORD.
    Status check_sizes(const BatchHead& head, const BatchSummary& summary) const;
    // Both of these checks, and then the keys and timestamps: INVALID_RECORD, INVALID_TIMESTAMP.
    Status check(const BatchHead& head, const BatchSummary& summary, std::size_t sent_bytes,
                 std::int64_t now_unix_ms) const;
    // The first count_max records that break a rule (KIP-467). Of those that are too large, it names only one, because it would
    // have to decompress that one to find the next. Its errors are those of BatchCursor.
    Result<RecordErrors> find_faults(Yielder& yielder, CodecPool& pool, const BatchView& batch,
                                     std::int64_t now_unix_ms, std::size_t count_max) const;
    bool changes_codec(const BatchHead& head) const {
        return compression && *compression != head.compression;
    }

    std::int64_t batch_bytes_max = INT64_MAX;
    std::int64_t decompressed_bytes_max = INT64_MAX;  // of one record
    std::int64_t before_ms_max = INT64_MAX;
    std::int64_t after_ms_max = INT64_MAX;
    std::int64_t in_sync_count_min = 1;
    bool uses_append_time = false;
    bool needs_keys = false;
    bool is_mirror = false;
    std::optional<Compression> compression;  // nothing: the producer's
    std::optional<int> compression_level;
};

}  // namespace mortar::kafka
