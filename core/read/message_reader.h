// MessageReader turns a partition's stored records into messages. It hides batches and gaps from all who handle single messages.
// Owns:      a cache of decoded messages, for one term. A result never borrows from it, so a slow consumer holds only what it got.
// Errors:    those of Partition::read; LOG_CLOSED if the partition was removed or reopened meanwhile; INTERNAL for a batch that
//            passes its checksum and cannot be decoded; OVERSIZED_MESSAGE, only if it is the first message of the result.
// Suspends:  what takes Fiber&, for the disk, for decoder memory, and between the steps of decompression.
#pragma once

#include <functional>
#include <memory>

#include "core/partition/partition_table.h"

namespace mortar {

// Each for decoded messages, for decoders at work, and for decoders that wait inside a batch.
inline constexpr std::size_t MESSAGE_CACHE_BYTES = 32U << 20;
// For a Kafka record that no native frame can carry. The detail names its position and how to pass it.
inline constexpr ErrorCode OVERSIZED_MESSAGE = ErrorCode::QUOTA_EXCEEDED;

// `records` are plain, have a span of 1, and have consecutive sequences from the requested one on. If that one has no message,
// they are empty, and no sequence before `next` has one. So a result is either messages or a gap, never both.
struct Messages : RecordBatch {
    Sequence next;  // from < next <= through + 1

    bool is_gap() const { return records.empty(); }
};

class MessageReader {
  public:
    struct Stats {
        std::uint64_t log_read_count = 0;
        std::uint64_t decode_count = 0;  // how often decoding started at the beginning of a batch
        std::size_t cached_bytes = 0;
        std::size_t paused_bytes = 0;
    };
    // Returns whether to go on.
    using TimeVisitor = std::function<bool(Sequence, std::int64_t event_unix_ms)>;

    MessageReader(Env& env, PartitionTable& partitions,
                  std::size_t cache_bytes = MESSAGE_CACHE_BYTES);
    ~MessageReader();
    MessageReader(const MessageReader&) = delete;
    MessageReader& operator=(const MessageReader&) = delete;

    // from <= through, which must be committed and flushed. Returns about bytes_max of decoded bytes, and may return
    // less although there is more. The first message may exceed it.
    Result<Messages> read(Fiber& fiber, PartitionKey key, Sequence from, Sequence through,
                          std::uint64_t bytes_max);
    // For each message of a stored batch, however large. It caches nothing.
    Result<void> visit_times(Fiber& fiber, PartitionKey key, const Record& batch,
                             const TimeVisitor& visit);
    Stats stats() const;

  private:
    class Impl;
    std::unique_ptr<Impl> impl_;
};

}  // namespace mortar
