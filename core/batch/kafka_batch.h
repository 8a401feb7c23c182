// Kafka's record batch (magic 2): its head, and writing one from messages.
// A batch on the wire is a prefix (base offset, length, leader epoch, magic) and a *stored batch*, which begins with the checksum.
// The stored batch is the value of a KAFKA_BATCH record.
#pragma once

#include <vector>

#include "core/batch/compression.h"

namespace mortar::kafka {

using NullableBytes = std::optional<ByteSpan>;

inline constexpr std::size_t BATCH_PREFIX_BYTES = 17;
inline constexpr std::size_t STORED_HEAD_BYTES = 44;
inline constexpr std::size_t BATCH_HEAD_BYTES = BATCH_PREFIX_BYTES + STORED_HEAD_BYTES;

struct BatchHead {
    static constexpr std::uint16_t TRANSACTIONAL = 0x10;
    static constexpr std::uint16_t CONTROL = 0x20;

    Compression compression = Compression::NONE;
    bool has_append_time = false;  // every message has max_timestamp
    std::uint16_t other_attributes = 0;
    std::uint32_t last_offset_delta = 0;
    std::int64_t first_timestamp = -1;
    std::int64_t max_timestamp = -1;
    std::int64_t producer_id = -1;
    std::int16_t producer_epoch = -1;
    std::int32_t first_sequence = -1;
    std::uint32_t count = 0;

    bool is_transactional() const { return (other_attributes & TRANSACTIONAL) != 0; }
    bool is_control() const { return (other_attributes & CONTROL) != 0; }
    bool operator==(const BatchHead&) const = default;
};

struct BatchView : BatchHead {
    ByteSpan messages = {};  // borrowed, and still compressed
};

// Reads only the head. MALFORMED_PAYLOAD if it is too short, or names an unknown codec.
Result<BatchView> view_batch(ByteSpan stored);
// Validates nothing. Bytes that are too short have no producer and no messages.
BatchHead head_of(ByteSpan stored);
// Writes the head and the checksum over the first STORED_HEAD_BYTES.
void seal_batch(MutableByteSpan stored, const BatchHead& head);
// Writes BATCH_PREFIX_BYTES.
void store_batch_prefix(std::byte* at, std::int64_t base_offset, std::int32_t leader_epoch,
                        std::size_t stored_bytes);

// The stored batch within a sent one. MALFORMED_PAYLOAD unless the bytes are exactly one batch; CHECKSUM_MISMATCH.
Result<ByteSpan> unwrap_batch(ByteSpan sent);
// Validates nothing. Bytes that are too short have no producer.
BatchHead peek_batch(ByteSpan sent);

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
// Sets the key, value and headers from their encoding. It checks the lengths of the first two only.
bool decode_body(ByteSpan body, Message& message);

class HeaderCursor {
  public:
    explicit HeaderCursor(ByteSpan encoded);
    // Nothing at the end, or at a malformed one.
    std::optional<Header> next();

  private:
    ByteReader reader_;
    std::int64_t left_count_;
};

std::vector<Header> decode_headers(ByteSpan encoded);
void encode_headers(ByteVector& into, std::span<const Header> headers);

// Appends messages with ascending offsets as one uncompressed batch, or nothing if none is added. A batch has a single append
// time and leader epoch, so a message with another one starts a further batch.
class BatchWriter {
  public:
    BatchWriter(ByteVector& into, std::int64_t first_offset)
        : into_(into), start_(into.size()), next_offset_(first_offset) {}

    // False, and no change, if the buffer would grow beyond size_max.
    bool add(const Message& message, std::size_t size_max);
    // The next message gets this offset instead of the following one.
    void skip_to(std::int64_t offset) { next_offset_ = offset; }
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
    std::int64_t next_offset_;
    std::int64_t first_offset_ = 0;
    std::uint32_t last_offset_delta_ = 0;
    std::uint32_t count_ = 0;
    std::int64_t first_timestamp_ = 0;
    std::int64_t highest_timestamp_ = -1;
};

}  // namespace mortar::kafka
