// Validates the batch of a Kafka producer.
#pragma once

#include "core/batch/kafka_batch.h"

namespace mortar::kafka {

// Checks the framing, the checksum and the head. The view lacks the attributes that only a broker may set.
// MALFORMED_PAYLOAD, CHECKSUM_MISMATCH.
Result<BatchView> open_produced_batch(ByteSpan sent);

// Of the messages that have a timestamp. If none has, the lowest is above the highest.
struct TimestampRange {
    std::int64_t lowest = INT64_MAX;
    std::int64_t highest = INT64_MIN;

    void include(std::int64_t timestamp);
};

struct BatchSummary {
    TimestampRange timestamps;
    TimestampRange keyed_timestamps;
    std::size_t largest_message_bytes = 0;
    std::uint64_t decompressed_bytes = 0;
    bool has_consecutive_offsets = true;
    bool has_null_key = false;
    // See BatchCursor.
    bool has_portable_messages = true;
    bool has_portable_compression = true;
};

// Checks every message in one pass, without holding any. Its errors are those of BatchCursor.
Result<BatchSummary> validate_messages(Yielder& yielder, CodecPool& pool, const BatchView& batch);

}  // namespace mortar::kafka
