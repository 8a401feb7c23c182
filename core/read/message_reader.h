// MessageReader turns a partition's stored records into messages. It hides batches, markers and aborted data.
// Owns:      a cache of decoded messages, for one term. A result never borrows from it, so a slow consumer holds only what it got.
// Errors:    those of StoredReader; INTERNAL for a batch that
//            passes its checksum and cannot be decoded; OVERSIZED_MESSAGE, only if it is the first message of the result.
// Suspends:  what takes Fiber&, for the disk, for decoder memory, and between the steps of decompression.
#pragma once

#include <functional>
#include <memory>

#include "core/fiber/quota.h"
#include "core/read/stored_reader.h"

namespace mortar {

// Each for decoded messages, for decoders at work, and for decoders that wait inside a batch. Chunks get half as much.
inline constexpr std::size_t MESSAGE_CACHE_BYTES = 32U << 20;
// For a Kafka record that no native frame can carry. The detail names its position and how to pass it.
inline constexpr ErrorCode OVERSIZED_MESSAGE = ErrorCode::QUOTA_EXCEEDED;

// `records` are plain, have a span of 1, and ascend. The other sequences from the requested one to before `next` have no message.
struct Messages : RecordBatch {
    Sequence next;  // from < next <= through + 1

    bool is_gap() const { return records.empty(); }
    // No sequence from the requested one to before this has a message.
    Sequence gap_end() const { return is_gap() ? next : records.front().sequence; }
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

    // Without the node's codec_memory, its decoders get cache_bytes of their own.
    MessageReader(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                  std::size_t cache_bytes = MESSAGE_CACHE_BYTES,
                  std::shared_ptr<MemoryAccount> memory = nullptr,
                  std::shared_ptr<Quota> codec_memory = nullptr);
    ~MessageReader();
    MessageReader(const MessageReader&) = delete;
    MessageReader& operator=(const MessageReader&) = delete;

    // from <= through, which must be committed and flushed. Returns about bytes_max of decoded bytes, and may return
    // less although there is more. The first message may exceed it.
    Result<Messages> read(Fiber& fiber, PartitionKey key, Sequence from, Sequence through,
                          std::uint64_t bytes_max, const ReadFilter& filter = {});
    // For each message of a stored batch, however large. It caches nothing.
    Result<void> visit_times(Fiber& fiber, PartitionKey key, const Record& batch,
                             const TimeVisitor& visit);
    Stats stats() const;
    StoredReader& stored() { return stored_; }

  private:
    class Impl;
    StoredReader stored_;
    std::unique_ptr<Impl> impl_;
};

}  // namespace mortar
