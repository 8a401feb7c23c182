#include "sim/image/kafka_batch.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/wire/headers.h"
#include "core/wire/messages.h"
#include "sim/image/seen_record.h"

namespace mortar::sim::kafka_wire {
namespace {

constexpr std::size_t BATCH_PREFIX_BYTES = 12;  // base offset and length
constexpr std::size_t UNCHECKED_BYTES = 9;      // leader epoch, magic and checksum
constexpr std::uint8_t BATCH_MAGIC = 2;
constexpr std::uint16_t COMPRESSION_BITS = 7;
constexpr std::uint16_t LOG_APPEND_TIME_BIT = 8;
constexpr std::uint16_t TRANSACTIONAL_BIT = 16;
constexpr std::uint16_t CONTROL_BIT = 32;

void write_signed(ByteWriter& writer, std::int64_t value) {
    auto rest = (static_cast<std::uint64_t>(value) << 1) ^ static_cast<std::uint64_t>(value >> 63);
    for (; rest >= 0x80; rest >>= 7)
        writer.u8(static_cast<std::uint8_t>(rest | 0x80));
    writer.u8(static_cast<std::uint8_t>(rest));
}

std::int64_t read_signed(ByteReader& reader) {
    std::uint64_t value = 0;
    for (int shift = 0; shift < 64; shift += 7) {
        const std::uint8_t next = reader.u8();
        value |= std::uint64_t{next & 0x7fu} << shift;
        if (next < 0x80) break;
    }
    return static_cast<std::int64_t>((value >> 1) ^ (0 - (value & 1)));
}

void write_text(ByteWriter& writer, const NullableString& text) {
    write_signed(writer, text ? std::ssize(*text) : -1);
    if (text) writer.bytes(as_byte_span(*text));
}

NullableString read_text(ByteReader& reader) {
    const std::int64_t size = read_signed(reader);
    if (size == -1) return std::nullopt;
    return std::string(as_string_view(reader.bytes(static_cast<std::size_t>(size))));
}

// Adds a delta without the undefined behavior of a signed overflow.
std::int64_t plus_delta(std::uint64_t base, ByteReader& reader) {
    return static_cast<std::int64_t>(base + static_cast<std::uint64_t>(read_signed(reader)));
}

ByteVector record_body(const Record& record, std::int64_t time_delta, std::int64_t offset_delta) {
    ByteVector body;
    ByteWriter writer(body);
    writer.u8(0);
    write_signed(writer, time_delta);
    write_signed(writer, offset_delta);
    write_text(writer, record.key);
    write_text(writer, record.value);
    write_signed(writer, std::ssize(record.headers));
    for (const auto& [name, value] : record.headers) {
        write_text(writer, name);
        write_text(writer, value);
    }
    return body;
}

std::optional<Record> decode_record(ByteSpan body, std::uint64_t base_offset,
                                    std::uint64_t base_time) {
    ByteReader reader(body);
    Record record;
    (void)reader.u8();
    record.timestamp_unix_ms = plus_delta(base_time, reader);
    record.offset = plus_delta(base_offset, reader);
    record.key = read_text(reader);
    record.value = read_text(reader);
    for (std::int64_t left = read_signed(reader); left > 0 && !reader.failed(); --left) {
        NullableString name = read_text(reader);
        if (!name) return std::nullopt;
        record.headers.emplace_back(std::move(*name), read_text(reader));
    }
    if (!reader.finished()) return std::nullopt;
    return record;
}

bool decode_records(ByteSpan bytes, std::uint64_t base_time, Batch& batch) {
    std::optional<ByteVector> plain;
    if (batch.codec != Codec::NONE) {
        plain = decompress(batch.codec, bytes);
        if (!plain) return false;
        bytes = *plain;
    }
    for (ByteReader reader(bytes); !reader.finished();) {
        const auto size = static_cast<std::size_t>(read_signed(reader));
        std::optional<Record> record = decode_record(
            reader.bytes(size), static_cast<std::uint64_t>(batch.base_offset), base_time);
        if (!record) return false;
        batch.records.push_back(std::move(*record));
    }
    return true;
}

ByteSpan bytes_or_empty(const NullableString& text) {
    return text ? as_byte_span(*text) : ByteSpan();
}

}  // namespace

std::uint64_t Record::digest() const {
    ByteSpan key_bytes = bytes_or_empty(key);
    ByteVector shortened;
    if (key_bytes.size() > UINT8_MAX) {
        const Sha256Digest hash = sha256(key_bytes);
        ByteWriter(shortened).bytes(key_bytes.first(UINT8_MAX - hash.size()));
        ByteWriter(shortened).bytes(hash);
        key_bytes = shortened;
    }
    const ByteSpan value_bytes = bytes_or_empty(value);
    return payload_digest(key_bytes.data(), key_bytes.size(), value_bytes.data(),
                          value_bytes.size());
}

std::uint64_t Record::whole_digest() const {
    const ByteVector body = record_body(*this, timestamp_unix_ms, 0);
    return payload_digest(nullptr, 0, body.data(), body.size());
}

std::uint64_t Record::native_headers_digest() const {
    ByteVector native;
    for (const auto& [name, text] : headers) {
        const wire::Header header{name, text.value_or("")};
        const Result<ByteVector> encoded = wire::encode_headers({&header, 1}, 0);
        if (encoded.ok() && native.size() + encoded->size() <= wire::MAX_HEADERS_LEN)
            ByteWriter(native).bytes(*encoded);
    }
    return native.empty() ? 0 : payload_digest(nullptr, 0, native.data(), native.size());
}

std::optional<std::uint64_t> Record::headers_digest() const {
    for (const auto& [name, text] : headers) {
        const bool is_plain =
            std::ranges::all_of(name, [](char each) { return each >= ' ' && each <= '~'; });
        if (!is_plain || name.empty() || name.size() > UINT8_MAX || !text ||
            text->size() > UINT16_MAX)
            return std::nullopt;
    }
    return native_headers_digest();
}

Marker Batch::marker() const {
    if (!is_control || !is_transactional || producer_id <= 0 || count() != 1) return Marker::NONE;
    ByteReader key(bytes_or_empty(records.front().key));
    const std::uint32_t version_and_type = key.u32();
    if (!key.finished() || version_and_type > 1) return Marker::NONE;
    return version_and_type == 1 ? Marker::COMMIT : Marker::ABORT;
}

ProducerId Batch::stored_id() const {
    return ProducerId(producer_id < 0 ? 0 : static_cast<std::uint64_t>(producer_id));
}

ProducerSeq Batch::stored_seq(std::size_t index) const {
    if (producer_id < 0) return ProducerSeq(0);
    return ProducerSeq((static_cast<std::uint64_t>(producer_epoch) << PRODUCER_EPOCH_SHIFT) +
                       static_cast<std::uint64_t>(base_sequence) + index + 1);
}

ByteVector encode_batch(const Batch& batch) {
    const Record& first = batch.records.front();
    const auto latest = std::ranges::max_element(batch.records, {}, &Record::timestamp_unix_ms);
    ByteVector checked;
    ByteWriter body(checked);
    body.u16(static_cast<std::uint16_t>(static_cast<int>(batch.codec) |
                                        (batch.is_transactional ? TRANSACTIONAL_BIT : 0)));
    body.u32(static_cast<std::uint32_t>(batch.keeps_offsets
                                            ? batch.records.back().offset - first.offset
                                            : std::ssize(batch.records) - 1));
    body.u64(static_cast<std::uint64_t>(first.timestamp_unix_ms));
    body.u64(static_cast<std::uint64_t>(
        batch.flaw == Flaw::NO_LATEST_TIME ? -1 : latest->timestamp_unix_ms));
    body.u64(static_cast<std::uint64_t>(batch.producer_id));
    body.u16(static_cast<std::uint16_t>(batch.producer_epoch));
    body.u32(static_cast<std::uint32_t>(batch.base_sequence));
    body.u32(static_cast<std::uint32_t>(batch.records.size()));
    ByteVector plain;
    ByteWriter records(plain);
    std::int64_t index = 0;
    for (const Record& record : batch.records) {
        if (batch.keeps_offsets) index = record.offset - first.offset;
        const ByteVector encoded =
            record_body(record, record.timestamp_unix_ms - first.timestamp_unix_ms,
                        batch.flaw == Flaw::NO_OFFSETS ? 0 : index++);
        write_signed(records, std::ssize(encoded));
        records.bytes(encoded);
    }
    body.bytes(compress(batch.codec, plain));
    ByteVector bytes;
    ByteWriter writer(bytes);
    writer.u64(static_cast<std::uint64_t>(first.offset));
    writer.u32(static_cast<std::uint32_t>(UNCHECKED_BYTES + checked.size()));
    writer.u32(UINT32_MAX);
    writer.u8(BATCH_MAGIC);
    writer.u32(crc32c(checked));
    writer.bytes(checked);
    return bytes;
}

std::optional<Batch> decode_stored_batch(ByteSpan bytes, std::uint64_t base_offset) {
    ByteReader reader(bytes);
    Batch batch{.base_offset = static_cast<std::int64_t>(base_offset), .checksum = reader.u32()};
    if (batch.checksum != crc32c(bytes.last(reader.remaining()))) return std::nullopt;
    batch.size_bytes = BATCH_PREFIX_BYTES + UNCHECKED_BYTES + reader.remaining();
    const std::uint16_t attributes = reader.u16();
    batch.codec = static_cast<Codec>(attributes & COMPRESSION_BITS);
    batch.is_transactional = (attributes & TRANSACTIONAL_BIT) != 0;
    batch.is_control = (attributes & CONTROL_BIT) != 0;
    batch.end_offset = static_cast<std::int64_t>(base_offset + reader.u32() + 1);
    const std::uint64_t base_time = reader.u64();
    const auto max_time = static_cast<std::int64_t>(reader.u64());
    batch.producer_id = static_cast<std::int64_t>(reader.u64());
    batch.producer_epoch = static_cast<std::int16_t>(reader.u16());
    batch.base_sequence = static_cast<std::int32_t>(reader.u32());
    const std::uint32_t count = reader.u32();
    if (reader.failed() || !decode_records(reader.rest(), base_time, batch) ||
        batch.count() != count)
        return std::nullopt;
    for (Record& record : batch.records) {
        record.has_append_time = (attributes & LOG_APPEND_TIME_BIT) != 0;
        if (record.has_append_time) record.timestamp_unix_ms = max_time;
    }
    return batch;
}

std::optional<std::vector<Batch>> decode_batches(ByteSpan bytes) {
    std::vector<Batch> batches;
    ByteReader reader(bytes);
    while (reader.remaining() >= BATCH_PREFIX_BYTES) {
        const std::uint64_t base_offset = reader.u64();
        ByteReader body(reader.bytes(reader.u32()));
        if (reader.failed()) break;
        const auto leader_epoch = static_cast<std::int32_t>(body.u32());
        if (body.u8() != BATCH_MAGIC) return std::nullopt;
        std::optional<Batch> batch = decode_stored_batch(body.rest(), base_offset);
        if (!batch) return std::nullopt;
        batch->leader_epoch = leader_epoch;
        batches.push_back(std::move(*batch));
    }
    return batches;
}

}  // namespace mortar::sim::kafka_wire
