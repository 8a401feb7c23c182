// What a topic's settings demand of the batches of Kafka producers.
#pragma once

#include "core/base/topic_settings.h"
#include "core/batch/kafka_batch.h"

namespace mortar::kafka {

struct RecordRules {
    RecordRules() = default;
    explicit RecordRules(const TopicSettings& settings);

    // sent_bytes: the batch as the producer encoded it. MESSAGE_TOO_LARGE, INVALID_RECORD, INVALID_TIMESTAMP.
    Status check(const ParsedBatch& batch, std::size_t sent_bytes, std::int64_t now_unix_ms) const;
    // Returns the time that it gave the records, or -1 if they keep the producer's.
    std::int64_t stamp(ParsedBatch& batch, std::int64_t now_unix_ms) const;

    std::int64_t batch_bytes_max = INT64_MAX;
    std::int64_t decompressed_bytes_max = INT64_MAX;  // of one record
    std::int64_t before_ms_max = INT64_MAX;
    std::int64_t after_ms_max = INT64_MAX;
    std::int64_t in_sync_count_min = 1;
    bool uses_append_time = false;
};

}  // namespace mortar::kafka
