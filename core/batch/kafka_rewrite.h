// Encodes a Kafka batch again, message by message, without holding any of them.
#pragma once

#include "core/batch/kafka_batch.h"

namespace mortar::kafka {

struct Rewrite {
    Compression compression = Compression::NONE;
    std::optional<int> level = {};
    // Messages before it are left out. The others keep their deltas, and the batch its last one.
    std::uint32_t first_offset_delta = 0;
    bool renumbers = false;            // the offset deltas become 0, 1, 2 and so on
    std::size_t bytes_max = SIZE_MAX;  // of the result
    // If given, whether each message stays. The batch then ends with the last one that does.
    const std::vector<bool>* kept = nullptr;
    std::size_t window_bytes = 0;  // as for Compressor::start
};

// The output can pass bytes_max by so much before that is noticed.
inline constexpr std::size_t REWRITE_SLACK_BYTES = 512U << 10;

// Appends a stored batch. False if it would exceed bytes_max. Then, and after an error of BatchCursor, `into` is as before.
Result<bool> rewrite_batch(Yielder& yielder, CodecPool& pool, const BatchView& batch,
                           const Rewrite& rewrite, ByteVector& into);

}  // namespace mortar::kafka
