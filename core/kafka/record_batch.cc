#include "core/kafka/record_batch.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/varint.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t BATCH_LENGTH_END = 12;  // batchLength counts from here
constexpr std::size_t BATCH_MAGIC_AT = 16;
constexpr std::size_t BATCH_CHECKSUM_AT = 17;
constexpr std::size_t BATCH_CHECKED_FROM = 21;
constexpr std::uint8_t BATCH_MAGIC = 2;
constexpr std::uint16_t ATTRIBUTE_COMPRESSION = 0x07;
constexpr std::uint16_t ATTRIBUTE_APPEND_TIME = 0x08;
constexpr std::uint16_t ATTRIBUTE_TRANSACTIONAL = 0x10;
constexpr std::uint16_t ATTRIBUTE_CONTROL = 0x20;

Status invalid_batch(std::string why) {
    return {Code::INVALID_RECORD, std::move(why)};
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

template <class Visit>
bool visit_headers(ByteSpan encoded, const Visit& visit) {
    ByteReader reader(encoded);
    const std::int64_t count = read_signed(reader);
    for (std::int64_t i = 0; i < count; ++i) {
        const NullableBytes name = read_sized(reader);
        const NullableBytes value = read_sized(reader);
        if (!name || reader.failed()) return false;
        visit(Header{as_string_view(*name), value});
    }
    return count >= 0 && reader.finished();
}

// A record's own offset is ignored, because the broker assigns them.
bool parse_message(ByteSpan bytes, std::uint64_t first_timestamp, Message& message) {
    ByteReader reader(bytes);
    (void)reader.u8();
    message.timestamp_unix_ms = static_cast<std::int64_t>(
        first_timestamp + static_cast<std::uint64_t>(read_signed(reader)));
    (void)read_signed(reader);
    message.key = read_sized(reader);
    message.value = read_sized(reader);
    const ByteSpan headers = reader.rest();
    return visit_headers(headers, [&](const Header&) { message.headers = headers; });
}

Status parse_messages(ByteSpan bytes, std::size_t count, std::uint64_t first_timestamp,
                      ParsedBatch& batch) {
    std::vector<Message>& messages = batch.messages;
    constexpr std::size_t MESSAGE_BYTES_MIN = 7;
    ByteReader reader(bytes);
    messages.reserve(std::min(count, bytes.size() / MESSAGE_BYTES_MIN));
    while (messages.size() < count) {
        const NullableBytes record = read_sized(reader);
        if (!record || !parse_message(*record, first_timestamp, messages.emplace_back()))
            return invalid_batch("a record of the batch is malformed or missing");
        batch.largest_record_bytes = std::max(batch.largest_record_bytes, record->size());
    }
    return reader.finished() ? Status() : invalid_batch("bytes follow the batch's last record");
}

Status check_frame(ByteSpan bytes) {
    if (bytes.size() <= BATCH_MAGIC_AT) return invalid_batch("there is no record batch");
    const std::size_t size = BATCH_LENGTH_END + std::size_t{load_be<std::uint32_t>(&bytes[8])};
    if (std::to_integer<std::uint8_t>(bytes[BATCH_MAGIC_AT]) != BATCH_MAGIC)
        return invalid_batch("only record batches with magic 2 are supported");
    if (size != bytes.size()) return invalid_batch("the records must be exactly one whole batch");
    if (size < BATCH_HEAD_BYTES) return {Code::CORRUPT_MESSAGE, "the batch is too short"};
    if (crc32c(bytes.subspan(BATCH_CHECKED_FROM)) !=
        load_be<std::uint32_t>(&bytes[BATCH_CHECKSUM_AT]))
        return {Code::CORRUPT_MESSAGE, "the batch has a wrong checksum"};
    return {};
}

}  // namespace

std::vector<Header> decode_headers(ByteSpan encoded) {
    std::vector<Header> headers;
    visit_headers(encoded, [&headers](const Header& header) { headers.push_back(header); });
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

Status parse_batch(ByteSpan bytes, ParsedBatch& batch) {
    if (Status framed = check_frame(bytes); !framed.ok()) return framed;
    ByteReader reader(bytes.subspan(BATCH_CHECKED_FROM));
    const std::uint16_t attributes = reader.u16();
    const std::uint32_t last_offset_delta = reader.u32();
    const std::uint64_t first_timestamp = reader.u64();
    (void)reader.u64();
    batch.compression = static_cast<Compression>(attributes & ATTRIBUTE_COMPRESSION);
    batch.producer_id = static_cast<std::int64_t>(reader.u64());
    batch.producer_epoch = static_cast<std::int16_t>(reader.u16());
    batch.first_sequence = static_cast<std::int32_t>(reader.u32());
    const std::uint32_t count = reader.u32();
    if ((attributes & (ATTRIBUTE_TRANSACTIONAL | ATTRIBUTE_CONTROL)) != 0)
        return invalid_batch("transactions are not supported");
    if (count == 0 || count > INT32_MAX || last_offset_delta != count - 1)
        return invalid_batch("the batch's record count does not fit its offsets");
    if (batch.producer_id >= 0 && (batch.producer_epoch < 0 || batch.first_sequence < 0))
        return invalid_batch("the batch has a producer id, but no epoch or sequence");
    if (count > BATCH_RECORD_COUNT_MAX) {
        return {Code::MESSAGE_TOO_LARGE,
                "a batch has at most " + std::to_string(BATCH_RECORD_COUNT_MAX) + " records"};
    }
    ByteSpan records = reader.rest();
    if (batch.compression != Compression::NONE) {
        Status unpacked =
            decompress(batch.compression, records, BATCH_BYTES_MAX, batch.decompressed);
        if (!unpacked.ok()) return unpacked;
        records = batch.decompressed;
    }
    batch.messages.clear();
    return parse_messages(records, count, first_timestamp, batch);
}

BatchHead peek_batch(ByteSpan bytes) {
    if (bytes.size() < BATCH_HEAD_BYTES) return {};
    Reader in(bytes.first(BATCH_HEAD_BYTES).last(8 + 2 + 4 + 4));
    return {in.i64(), in.i16(), in.i32(), static_cast<std::uint32_t>(in.i32())};
}

bool BatchWriter::add(const Message& message, std::size_t size_max) {
    if (!fits_batch(message)) finish();
    if (count_ == 0) {
        first_timestamp_ = message.timestamp_unix_ms;
        highest_timestamp_ = -1;
        has_append_time_ = message.has_append_time;
        leader_epoch_ = message.leader_epoch;
    }
    const std::uint64_t time_delta =
        to_zigzag(static_cast<std::int64_t>(static_cast<std::uint64_t>(message.timestamp_unix_ms) -
                                            static_cast<std::uint64_t>(first_timestamp_)));
    const std::uint64_t offset_delta = to_zigzag(count_);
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
    ++count_;
    return true;
}

bool BatchWriter::fits_batch(const Message& message) const {
    return message.leader_epoch == leader_epoch_ && message.has_append_time == has_append_time_ &&
           (!has_append_time_ || message.timestamp_unix_ms == first_timestamp_);
}

void BatchWriter::finish() {
    if (count_ == 0) return;
    const MutableByteSpan batch = MutableByteSpan(into_).subspan(start_);
    std::byte* at = batch.data();
    const auto put = [&at](auto value) {
        store_be(at, value);
        at += sizeof value;
    };
    put(static_cast<std::uint64_t>(first_offset_));
    put(static_cast<std::uint32_t>(batch.size() - BATCH_LENGTH_END));
    put(static_cast<std::uint32_t>(leader_epoch_));
    put(BATCH_MAGIC);
    put(std::uint32_t{0});  // checksum
    put(has_append_time_ ? ATTRIBUTE_APPEND_TIME : std::uint16_t{0});
    put(count_ - 1);
    put(static_cast<std::uint64_t>(first_timestamp_));
    put(static_cast<std::uint64_t>(highest_timestamp_));
    put(std::uint64_t{UINT64_MAX});  // no producer id, epoch or sequence
    put(std::uint16_t{UINT16_MAX});
    put(std::uint32_t{UINT32_MAX});
    put(count_);
    store_be(&batch[BATCH_CHECKSUM_AT], crc32c(batch.subspan(BATCH_CHECKED_FROM)));
    start_ = into_.size();
    first_offset_ += count_;
    finished_count_ += count_;
    count_ = 0;
}

}  // namespace mortar::kafka
