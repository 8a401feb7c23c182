#include "core/batch/kafka_batch.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/varint.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t BATCH_LENGTH_END = 12;  // batchLength counts from here
constexpr std::size_t BATCH_MAGIC_AT = 16;
constexpr std::size_t BATCH_CHECKSUM_BYTES = 4;
constexpr std::uint8_t BATCH_MAGIC = 2;
constexpr std::uint16_t ATTRIBUTE_COMPRESSION = 0x07;
constexpr std::uint16_t ATTRIBUTE_APPEND_TIME = 0x08;

Error invalid_batch(const char* why) {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, why);
}

std::int64_t read_signed(ByteReader& reader) {
    return from_zigzag(read_varint(reader));
}

NullableBytes read_sized(ByteReader& reader) {
    const std::int64_t size = read_signed(reader);
    if (size < 0) return std::nullopt;
    return reader.bytes(static_cast<std::size_t>(size));
}

std::uint64_t size_field(const NullableBytes& bytes) {
    return to_zigzag(bytes ? static_cast<std::int64_t>(bytes->size()) : -1);
}

std::size_t sized_bytes(const NullableBytes& bytes) {
    return varint_bytes(size_field(bytes)) + (bytes ? bytes->size() : 0);
}

std::byte* store_sized(std::byte* at, const NullableBytes& bytes) {
    at = store_varint(at, size_field(bytes));
    return bytes ? std::copy(bytes->begin(), bytes->end(), at) : at;
}

BatchHead read_batch_head(ByteSpan stored) {
    ByteReader reader(stored.subspan(BATCH_CHECKSUM_BYTES));
    const std::uint16_t attributes = reader.u16();
    BatchHead head;
    head.compression = static_cast<Compression>(attributes & ATTRIBUTE_COMPRESSION);
    head.has_append_time = (attributes & ATTRIBUTE_APPEND_TIME) != 0;
    head.other_attributes =
        static_cast<std::uint16_t>(attributes & ~(ATTRIBUTE_COMPRESSION | ATTRIBUTE_APPEND_TIME));
    head.last_offset_delta = reader.u32();
    head.first_timestamp = static_cast<std::int64_t>(reader.u64());
    head.max_timestamp = static_cast<std::int64_t>(reader.u64());
    head.producer_id = static_cast<std::int64_t>(reader.u64());
    head.producer_epoch = static_cast<std::int16_t>(reader.u16());
    head.first_sequence = static_cast<std::int32_t>(reader.u32());
    head.count = reader.u32();
    return head;
}

template <class... Number>
void store_numbers(std::byte* at, Number... numbers) {
    ((store_be(at, static_cast<std::make_unsigned_t<Number>>(numbers)), at += sizeof(Number)), ...);
}

}  // namespace

Result<BatchView> view_batch(ByteSpan stored) {
    if (stored.size() < STORED_HEAD_BYTES) return invalid_batch("the batch is too short");
    const BatchView view{read_batch_head(stored), stored.subspan(STORED_HEAD_BYTES)};
    if (view.compression > Compression::ZSTD)
        return invalid_batch("the batch names an unknown compression codec");
    return view;
}

BatchHead head_of(ByteSpan stored) {
    return stored.size() < STORED_HEAD_BYTES ? BatchHead() : read_batch_head(stored);
}

void seal_batch(MutableByteSpan stored, const BatchHead& head) {
    MORTAR_ASSERT(stored.size() >= STORED_HEAD_BYTES);
    const auto attributes = static_cast<std::uint16_t>(
        static_cast<std::uint16_t>(head.compression) |
        (head.has_append_time ? ATTRIBUTE_APPEND_TIME : 0) | head.other_attributes);
    const MutableByteSpan checked = stored.subspan(BATCH_CHECKSUM_BYTES);
    store_numbers(checked.data(), attributes, head.last_offset_delta, head.first_timestamp,
                  head.max_timestamp, head.producer_id, head.producer_epoch, head.first_sequence,
                  head.count);
    store_be(stored.data(), crc32c(checked));
}

void store_batch_prefix(std::byte* at, std::int64_t base_offset, std::int32_t leader_epoch,
                        std::size_t stored_bytes) {
    const auto length =
        static_cast<std::uint32_t>(BATCH_PREFIX_BYTES - BATCH_LENGTH_END + stored_bytes);
    store_numbers(at, base_offset, length, leader_epoch, BATCH_MAGIC);
}

Result<ByteSpan> unwrap_batch(ByteSpan sent) {
    if (sent.size() < BATCH_PREFIX_BYTES) return invalid_batch("there is no record batch");
    const std::size_t size = BATCH_LENGTH_END + std::size_t{load_be<std::uint32_t>(&sent[8])};
    if (std::to_integer<std::uint8_t>(sent[BATCH_MAGIC_AT]) != BATCH_MAGIC)
        return invalid_batch("only record batches with magic 2 are supported");
    if (size != sent.size()) return invalid_batch("the records must be exactly one whole batch");
    if (size < BATCH_HEAD_BYTES)
        return make_error(ErrorCode::CHECKSUM_MISMATCH, "the batch is too short");
    const ByteSpan stored = sent.subspan(BATCH_PREFIX_BYTES);
    if (crc32c(stored.subspan(BATCH_CHECKSUM_BYTES)) != load_be<std::uint32_t>(stored.data()))
        return make_error(ErrorCode::CHECKSUM_MISMATCH, "the batch has a wrong checksum");
    return stored;
}

BatchHead peek_batch(ByteSpan sent) {
    if (sent.size() < BATCH_HEAD_BYTES) return {};
    return read_batch_head(sent.subspan(BATCH_PREFIX_BYTES));
}

bool decode_body(ByteSpan body, Message& message) {
    ByteReader reader(body);
    message.key = read_sized(reader);
    message.value = read_sized(reader);
    const ByteSpan headers = body.last(reader.remaining());
    message.headers = read_signed(reader) > 0 ? headers : ByteSpan();
    return !reader.failed();
}

HeaderCursor::HeaderCursor(ByteSpan encoded)
    : reader_(encoded), left_count_(read_signed(reader_)) {}

std::optional<Header> HeaderCursor::next() {
    if (left_count_ <= 0) return std::nullopt;
    --left_count_;
    const NullableBytes name = read_sized(reader_);
    const NullableBytes value = read_sized(reader_);
    if (!name || reader_.failed()) return std::nullopt;
    return Header{as_string_view(*name), value};
}

std::vector<Header> decode_headers(ByteSpan encoded) {
    std::vector<Header> headers;
    HeaderCursor cursor(encoded);
    while (const std::optional<Header> header = cursor.next())
        headers.push_back(*header);
    return headers;
}

void encode_headers(ByteVector& into, std::span<const Header> headers) {
    const std::uint64_t count = to_zigzag(std::ssize(headers));
    std::size_t size = varint_bytes(count);
    for (const Header& header : headers)
        size += sized_bytes(as_byte_span(header.name)) + sized_bytes(header.value);
    into.resize(into.size() + size);
    std::byte* at = store_varint(into.data() + into.size() - size, count);
    for (const Header& header : headers)
        at = store_sized(store_sized(at, as_byte_span(header.name)), header.value);
}

bool BatchWriter::add(const Message& message, std::size_t size_max) {
    if (!fits_batch(message)) finish();
    if (count_ == 0) {
        first_offset_ = next_offset_;
        first_timestamp_ = message.timestamp_unix_ms;
        highest_timestamp_ = -1;
        has_append_time_ = message.has_append_time;
        leader_epoch_ = message.leader_epoch;
    }
    const std::uint64_t time_delta =
        to_zigzag(static_cast<std::int64_t>(static_cast<std::uint64_t>(message.timestamp_unix_ms) -
                                            static_cast<std::uint64_t>(first_timestamp_)));
    const std::uint64_t offset_delta = to_zigzag(next_offset_ - first_offset_);
    const std::size_t body_bytes = 1 + varint_bytes(time_delta) + varint_bytes(offset_delta) +
                                   sized_bytes(message.key) + sized_bytes(message.value) +
                                   std::max<std::size_t>(message.headers.size(), 1);
    const std::uint64_t length = to_zigzag(static_cast<std::int64_t>(body_bytes));
    const std::size_t from = into_.size() + (count_ == 0 ? BATCH_HEAD_BYTES : 0);
    const std::size_t end = from + varint_bytes(length) + body_bytes;
    if (end > size_max) return false;
    // The zeros stand for the record's attributes, and for the count if it has no headers.
    into_.resize(end);
    std::byte* at = store_varint(&into_[from], length) + 1;
    at = store_varint(store_varint(at, time_delta), offset_delta);
    at = store_sized(store_sized(at, message.key), message.value);
    std::copy(message.headers.begin(), message.headers.end(), at);
    highest_timestamp_ = std::max(highest_timestamp_, message.timestamp_unix_ms);
    last_offset_delta_ = static_cast<std::uint32_t>(next_offset_ - first_offset_);
    ++next_offset_;
    ++count_;
    return true;
}

bool BatchWriter::fits_batch(const Message& message) const {
    return next_offset_ - first_offset_ < INT32_MAX && message.leader_epoch == leader_epoch_ &&
           message.has_append_time == has_append_time_ &&
           (!has_append_time_ || message.timestamp_unix_ms == first_timestamp_);
}

void BatchWriter::finish() {
    if (count_ == 0) return;
    const MutableByteSpan stored = MutableByteSpan(into_).subspan(start_ + BATCH_PREFIX_BYTES);
    store_batch_prefix(&into_[start_], first_offset_, leader_epoch_, stored.size());
    seal_batch(stored, {.has_append_time = has_append_time_,
                        .last_offset_delta = last_offset_delta_,
                        .first_timestamp = first_timestamp_,
                        .max_timestamp = highest_timestamp_,
                        .count = count_});
    start_ = into_.size();
    finished_count_ += count_;
    count_ = 0;
}

}  // namespace mortar::kafka
