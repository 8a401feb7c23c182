// What a topic's settings demand of the batches of Kafka producers.
#pragma once

#include "core/base/topic_settings.h"
#include "core/batch/kafka_validation.h"
#include "core/kafka/protocol/error_codes.h"

namespace mortar::kafka {

struct RecordRules {
    RecordRules() = default;
    explicit RecordRules(const TopicSettings& settings);

    // sent_bytes: the batch as the producer encoded it. MESSAGE_TOO_LARGE, INVALID_RECORD, INVALID_TIMESTAMP.
    Status check(const BatchHead& head, const BatchSummary& summary, std::size_t sent_bytes,
                 std::int64_t now_unix_ms) const;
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
