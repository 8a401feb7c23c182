#include "core/batch/batch_mark.h"

#include <algorithm>
#include <array>

#include "core/base/varint.h"
#include "core/batch/extensions.h"
#include "core/batch/kafka_batch.h"

namespace mortar {
namespace {

constexpr std::uint8_t MARK_IS_LAST = 1;
constexpr std::uint8_t MARK_NULL_VALUE = 2;
constexpr std::uint8_t MARK_EMPTY_KEY = 4;
constexpr std::uint8_t MARK_APPEND_TIME = 8;

// It follows a mark's flags and index.
std::uint64_t read_event_time(ByteReader& reader, const Record& record) {
    return record.timestamp_unix_ms + static_cast<std::uint64_t>(from_zigzag(read_varint(reader)));
}

}  // namespace

// Both times are stored as differences modulo 2^64, which are usually one byte each.
void append_batch_mark(ByteVector& extensions, const BatchMark& mark,
                       std::uint64_t stored_unix_ms) {
    const auto event = static_cast<std::uint64_t>(mark.event_unix_ms);
    std::array<std::byte, 1 + 3 * VARINT_BYTES_MAX> bytes{};
    std::byte* at = bytes.data();
    *at++ = static_cast<std::byte>(
        (mark.is_last ? MARK_IS_LAST : 0) | (mark.has_null_value ? MARK_NULL_VALUE : 0) |
        (mark.has_empty_key ? MARK_EMPTY_KEY : 0) | (mark.has_append_time ? MARK_APPEND_TIME : 0));
    at = store_varint(at, mark.index);
    at = store_varint(at, to_zigzag(static_cast<std::int64_t>(event - stored_unix_ms)));
    at = store_varint(at, mark.latest_event_unix_ms - event);
    append_extension(extensions, Extension::BATCH, ByteSpan(bytes.data(), at));
}

std::optional<BatchMark> batch_mark_of(const Record& record) {
    if (record.extensions.empty()) return std::nullopt;
    const std::optional<ByteSpan> bytes = find_extension(record, Extension::BATCH);
    if (!bytes) return std::nullopt;
    ByteReader reader(*bytes);
    const std::uint8_t flags = reader.u8();
    const std::uint64_t index = read_varint(reader);
    const std::uint64_t event = read_event_time(reader, record);
    const std::uint64_t latest = event + read_varint(reader);
    if (reader.failed() || index >= UINT32_MAX) return std::nullopt;
    return BatchMark{static_cast<std::uint32_t>(index), (flags & MARK_IS_LAST) != 0,
                     (flags & MARK_NULL_VALUE) != 0,    (flags & MARK_EMPTY_KEY) != 0,
                     static_cast<std::int64_t>(event),  latest,
                     (flags & MARK_APPEND_TIME) != 0};
}

std::optional<KafkaFields> kafka_fields_of(const Record& record) {
    if (record.extensions.empty()) return std::nullopt;
    const std::optional<BatchMark> mark = batch_mark_of(record);
    if (!mark) {
        const std::optional<ByteSpan> copied = find_extension(record, Extension::KAFKA_COPY);
        return copied ? KafkaFields::decode(*copied) : std::nullopt;
    }
    KafkaFields fields{mark->event_unix_ms, mark->has_null_value, mark->has_empty_key};
    fields.has_append_time = mark->has_append_time;
    if (record.key.size() == RECORD_KEY_BYTES_MAX)
        fields.long_key = find_extension(record, Extension::LONG_KEY).value_or(ByteSpan());
    fields.headers = find_extension(record, Extension::KAFKA_HEADERS).value_or(ByteSpan());
    return fields;
}

bool is_tombstone(const Record& record) {
    if (record.extensions.empty() || (record.kind == RecordKind::CLIENT && !record.value.empty()))
        return false;
    const std::optional<KafkaFields> fields = kafka_fields_of(record);
    return (fields && fields->has_null_value) ||
           find_extension(record, Extension::TOMBSTONE).has_value();
}

void append_latest_event_time(ByteVector& extensions, std::uint64_t unix_ms) {
    std::array<std::byte, sizeof unix_ms> bytes{};
    store_be(bytes.data(), unix_ms);
    append_extension(extensions, Extension::LATEST_EVENT_TIME, bytes);
}

std::uint64_t latest_event_time_of(const Record& record) {
    const bool is_kafka_batch = record.kind == RecordKind::KAFKA_BATCH;
    if (record.extensions.empty() && !is_kafka_batch) return record.timestamp_unix_ms;
    if (const std::optional<BatchMark> mark = batch_mark_of(record))
        return mark->latest_event_unix_ms;
    const std::optional<ByteSpan> bytes = find_extension(record, Extension::LATEST_EVENT_TIME);
    if (bytes && bytes->size() == sizeof(std::uint64_t))
        return load_be<std::uint64_t>(bytes->data());
    if (!is_kafka_batch) return latest_time_of(record);
    return static_cast<std::uint64_t>(
        std::max<std::int64_t>(kafka::head_of(record.value).max_timestamp, 0));
}

std::int64_t highest_event_time_of(const Record& record) {
    if (record.kind == RecordKind::GAP) return NO_EVENT_TIME;
    if (record.kind == RecordKind::KAFKA_BATCH) {
        const kafka::BatchHead head = kafka::head_of(record.value);
        return head.count == 0 ? NO_EVENT_TIME : head.max_timestamp;
    }
    if (const std::optional<ByteSpan> mark = find_extension(record, Extension::BATCH)) {
        ByteReader reader(*mark);
        (void)reader.u8();
        (void)read_varint(reader);
        return static_cast<std::int64_t>(read_event_time(reader, record));
    }
    const std::optional<KafkaFields> fields = kafka_fields_of(record);
    return fields ? fields->timestamp_unix_ms : static_cast<std::int64_t>(record.timestamp_unix_ms);
}

}  // namespace mortar
