// Kafka's record batch (magic 2): parsing what a producer sends, and writing what a consumer gets.
#pragma once

#include <vector>

#include "core/kafka/codec.h"
#include "core/kafka/compression.h"

namespace mortar::kafka {

inline constexpr std::size_t BATCH_HEAD_BYTES = 61;
// Of the records of a batch, after decompression.
inline constexpr std::size_t BATCH_BYTES_MAX = 16u << 20;
// A batch is appended without a pause, so this bounds the time for which it holds the event loop.
inline constexpr std::size_t BATCH_RECORD_COUNT_MAX = 100'000;

// Its bytes are borrowed.
struct Message {
    std::int64_t timestamp_unix_ms = -1;
    NullableBytes key = {};
    NullableBytes value = {};
    ByteSpan headers = {};         // encoded, with their count; empty if there are none
    bool has_append_time = false;  // the timestamp is the leader's
    std::int32_t leader_epoch = -1;
};

struct Header {
    std::string_view name;
    NullableBytes value;
};
// Of a message that parse_batch has accepted.
std::vector<Header> decode_headers(ByteSpan encoded);
void encode_headers(ByteVector& into, std::span<const Header> headers);

struct ParsedBatch {
    Compression compression = Compression::NONE;
    std::int64_t producer_id = -1;
    std::int16_t producer_epoch = -1;
    std::int32_t first_sequence = -1;
    std::vector<Message> messages;  // borrow from the input or from `decompressed`
    ByteVector decompressed;
    std::size_t largest_record_bytes = 0;
};

// The bytes must be exactly one batch. CORRUPT_MESSAGE, INVALID_RECORD, MESSAGE_TOO_LARGE.
Status parse_batch(ByteSpan bytes, ParsedBatch& batch);

struct BatchHead {
    std::int64_t producer_id = -1;
    std::int16_t producer_epoch = -1;
    std::int32_t first_sequence = -1;
    std::uint32_t count = 0;
};
// Validates nothing. Bytes that are too short have no producer.
BatchHead peek_batch(ByteSpan bytes);

// Appends messages with consecutive offsets as one uncompressed batch, or nothing if none is added. A batch has a single append
// time and leader epoch, so a message with another one starts a further batch.
class BatchWriter {
  public:
    BatchWriter(ByteVector& into, std::int64_t first_offset)
        : into_(into), start_(into.size()), first_offset_(first_offset) {}

    // False, and no change, if the buffer would grow beyond size_max.
    bool add(const Message& message, std::size_t size_max);
    void finish();
    std::uint32_t count() const { return finished_count_ + count_; }

  private:
    bool fits_batch(const Message& message) const;

    ByteVector& into_;
    std::uint32_t finished_count_ = 0;
    // Of the current batch:
    bool has_append_time_ = false;
    std::int32_t leader_epoch_ = -1;
    std::size_t start_;
    std::int64_t first_offset_;
    std::uint32_t count_ = 0;
    std::int64_t first_timestamp_ = 0;
    std::int64_t highest_timestamp_ = -1;
};

}  // namespace mortar::kafka
