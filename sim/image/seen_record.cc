#include "sim/image/seen_record.h"

#include <algorithm>
#include <cstring>

#include "core/base/hash.h"
#include "core/base/varint.h"
#include "sim/image/kafka_batch.h"

namespace mortar::sim {
namespace {

constexpr std::size_t FIXED_BYTES = 56;
constexpr std::size_t SPAN_BYTES = 8;
constexpr std::size_t KEY_LENGTH_AT = 10;
constexpr std::size_t VALUE_LENGTH_AT = 12;
constexpr std::size_t KIND_AT = 52;
constexpr std::uint8_t EXTENSION_OF_HEADERS = 1;
constexpr std::uint8_t EXTENSION_OF_FIRST_TIME = 2;
constexpr std::uint8_t EXTENSION_OF_BATCH = 4;
constexpr std::uint8_t EXTENSION_OF_TOMBSTONE = 10;
constexpr std::uint8_t EXTENSION_OF_IMPORT = 11;
constexpr std::uint8_t EXTENSION_OF_ONE_GROUP = 12;
constexpr std::uint8_t EXTENSION_OF_CHUNK = 16;
constexpr std::uint8_t BATCH_FLAG_NULL_VALUE = 2;
constexpr std::uint8_t BATCH_FLAG_EMPTY_KEY = 4;
constexpr std::uint64_t KIND_DEAD_LETTER = 1;
constexpr std::uint64_t KIND_REPLAY = 2;
constexpr std::uint64_t KIND_KAFKA_BATCH = 4;
constexpr std::uint64_t KIND_NATIVE_BATCH = 5;
constexpr std::uint64_t KIND_GAP = 6;
constexpr std::size_t ENVELOPE_VERSION_AT = 4;
constexpr std::size_t ENVELOPE_HOPS_AT = 6;
constexpr std::size_t ENVELOPE_HOP_BYTES = 35;
constexpr std::size_t ENVELOPE_LONG_HOP_BYTES = 37;

template <class T>
T field(ByteSpan bytes, std::size_t at) {
    return load_be<T>(bytes.data() + at);
}

bool has_long_hops(ByteSpan envelope) {
    return field<std::uint8_t>(envelope, ENVELOPE_VERSION_AT) == 2;
}

std::size_t offset_of_hop(ByteSpan envelope, std::size_t index) {
    return ENVELOPE_HOPS_AT +
           index * (has_long_hops(envelope) ? ENVELOPE_LONG_HOP_BYTES : ENVELOPE_HOP_BYTES);
}

SeenDeath death_of(ByteSpan envelope) {
    const std::size_t hop_count = field<std::uint8_t>(envelope, ENVELOPE_HOPS_AT - 1);
    ByteReader hop(envelope.subspan(offset_of_hop(envelope, hop_count - 1)));
    const std::uint32_t topic_id = has_long_hops(envelope) ? hop.u32() : hop.u16();
    return {topic_id, hop.u16(), hop.u64(), hop.u16()};
}

std::uint64_t digest_of_key(ByteSpan key) {
    return payload_digest(key.data(), key.size(), nullptr, 0);
}

std::optional<std::uint64_t> digest_before_kafka_fields(ByteSpan headers) {
    for (ByteReader reader(headers); reader.remaining() > 0 && !reader.failed();) {
        const std::size_t start = reader.offset();
        const ByteSpan name = reader.bytes(reader.u8());
        (void)reader.bytes(reader.u16());
        if (reader.finished() && as_string_view(name) == "mortarmq-kafka-fields")
            return start == 0 ? 0 : payload_digest(nullptr, 0, headers.data(), start);
    }
    return std::nullopt;
}

void read_content(ByteSpan key, ByteSpan value, ByteSpan extensions, SeenRecord& record) {
    record.digest = payload_digest(key.data(), key.size(), value.data(), value.size());
    if (!key.empty()) record.key_digest = digest_of_key(key);
    ByteReader reader(extensions);
    while (reader.remaining() > 0 && !reader.failed()) {
        const std::uint8_t type = reader.u8();
        const ByteSpan bytes = reader.bytes(reader.u32());
        if (type == EXTENSION_OF_HEADERS)
            record.headers_digest = payload_digest(nullptr, 0, bytes.data(), bytes.size());
        if (type == EXTENSION_OF_HEADERS && record.death)
            record.inherited_headers_digest = digest_before_kafka_fields(bytes);
        if (type == EXTENSION_OF_FIRST_TIME)
            record.first_timestamp_unix_ms = ByteReader(bytes).u64();
        if (type == EXTENSION_OF_BATCH) {
            record.is_from_kafka = true;
            record.is_published = false;
            const std::uint8_t flags = ByteReader(bytes).u8();
            if ((flags & BATCH_FLAG_NULL_VALUE) != 0) record.is_tombstone = true;
            if ((flags & BATCH_FLAG_EMPTY_KEY) != 0) record.key_digest = digest_of_key({});
        }
        if (type == EXTENSION_OF_TOMBSTONE) record.is_tombstone = true;
        if (type == EXTENSION_OF_ONE_GROUP) record.is_for_one_group = true;
        if (type == EXTENSION_OF_CHUNK) {
            record.chunk.bytes =
                std::make_shared<const ChunkBytes>(ChunkBytes{{key.begin(), key.end()},
                                                              {bytes.begin(), bytes.end()},
                                                              {value.begin(), value.end()}});
        }
    }
}

bool has_extension(ByteSpan extensions, std::uint8_t type) {
    for (ByteReader reader(extensions); reader.remaining() > 0 && !reader.failed();) {
        if (reader.u8() == type) return true;
        (void)reader.bytes(reader.u32());
    }
    return false;
}

ByteSpan original_of(ByteSpan envelope) {
    if (envelope.size() < ENVELOPE_HOPS_AT) return {};
    const std::size_t hop_count = field<std::uint8_t>(envelope, ENVELOPE_HOPS_AT - 1);
    return envelope.subspan(std::min(envelope.size(), offset_of_hop(envelope, hop_count)));
}

bool is_spanning_header(ByteSpan bytes) {
    return RecordParts{field<std::uint8_t>(bytes, KIND_AT)}.has_span() &&
           field<std::uint16_t>(bytes, KEY_LENGTH_AT) == SPAN_BYTES;
}

SeenRecord message_at(SeenRecord head, std::uint64_t sequence) {
    if (head.producer_id != 0) head.producer_seq += sequence - head.sequence;
    head.sequence = sequence;
    return head;
}

SeenRecord gap_between(const SeenRecord& head, std::uint64_t previous, std::uint64_t next) {
    SeenRecord gap = message_at(head, next - 1);
    gap.is_gap = true;
    gap.is_from_kafka = false;
    gap.covered_before = next - previous - 2;
    return gap;
}

std::vector<SeenRecord> native_messages(const SeenRecord& head, ByteSpan value) {
    std::vector<SeenRecord> messages;
    ByteReader reader(value);
    for (std::uint64_t next = head.span.first; next <= head.span.last && !reader.failed(); ++next) {
        const std::uint64_t key_bytes = read_varint(reader);
        const std::uint64_t value_bytes = read_varint(reader);
        const std::uint64_t extensions_bytes = read_varint(reader);
        const ByteSpan key = reader.bytes(key_bytes);
        const ByteSpan payload = reader.bytes(value_bytes);
        SeenRecord& message = messages.emplace_back(message_at(head, next));
        message.is_published = true;
        read_content(key, payload, reader.bytes(extensions_bytes), message);
    }
    if (!reader.finished()) messages.clear();
    return messages;
}

std::vector<SeenRecord> kafka_messages(SeenRecord head, ByteSpan value, bool is_imported) {
    const auto batch = kafka_wire::decode_stored_batch(value, head.sequence - 1);
    if (!batch || static_cast<std::uint64_t>(batch->end_offset) != head.span.last) return {};
    if (batch->marker() != kafka_wire::Marker::NONE) {
        head.is_gap = true;
        head.marker =
            batch->marker() == kafka_wire::Marker::COMMIT ? SeenMarker::COMMIT : SeenMarker::ABORT;
        return {head};
    }
    head.is_from_kafka = true;
    head.is_transactional = batch->is_transactional;
    head.span.kafka_checksum = batch->checksum;
    head.span.kafka_bytes = static_cast<std::uint32_t>(batch->size_bytes);
    head.span.is_zstd = batch->codec == kafka_wire::Codec::ZSTD;
    std::vector<SeenRecord> messages;
    messages.reserve(batch->count());
    std::uint64_t previous = head.sequence - 1;
    for (const kafka_wire::Record& record : batch->records) {
        const std::uint64_t sequence = static_cast<std::uint64_t>(record.offset) + 1;
        if (sequence <= previous || sequence > head.span.last) return {};
        if (sequence > previous + 1) messages.push_back(gap_between(head, previous, sequence));
        previous = sequence;
        SeenRecord& message = messages.emplace_back(message_at(head, sequence));
        message.digest = record.digest();
        message.headers_digest = record.native_headers_digest();
        message.is_tombstone = !record.value;
        message.event_unix_ms = record.timestamp_unix_ms;
        if (is_imported && record.timestamp_unix_ms > 0)
            message.first_timestamp_unix_ms = static_cast<std::uint64_t>(record.timestamp_unix_ms);
        if (record.key) message.key_digest = digest_of_key(as_byte_span(*record.key));
    }
    if (previous < head.span.last)
        messages.push_back(gap_between(head, previous, head.span.last + 1));
    return messages;
}

std::vector<SeenRecord> expand(const SeenRecord& head, const RecordParts& parts) {
    std::vector<SeenRecord> messages;
    if (parts.kind == KIND_KAFKA_BATCH)
        messages =
            kafka_messages(head, parts.value, has_extension(parts.extensions, EXTENSION_OF_IMPORT));
    if (parts.kind == KIND_NATIVE_BATCH) messages = native_messages(head, parts.value);
    if (messages.empty())
        messages.push_back(gap_between(head, head.sequence - 1, head.span.last + 1));
    return messages;
}

}  // namespace

std::optional<ParsedRecord> parse_seen_record(ByteSpan bytes) {
    if (bytes.size() < FIXED_BYTES) return std::nullopt;
    const std::size_t record_bytes = std::size_t{field<std::uint32_t>(bytes, 0)} + 4;
    const std::size_t key_bytes = field<std::uint16_t>(bytes, KEY_LENGTH_AT);
    const std::size_t value_bytes = field<std::uint32_t>(bytes, VALUE_LENGTH_AT);
    const std::size_t value_end = FIXED_BYTES + key_bytes + value_bytes;
    if (record_bytes > bytes.size() || record_bytes < value_end) return std::nullopt;
    bytes = bytes.first(record_bytes);
    if (crc32c(bytes.subspan(8)) != field<std::uint32_t>(bytes, 4)) return std::nullopt;
    SeenRecord record;
    record.sequence = field<std::uint64_t>(bytes, 16);
    record.producer_id = field<std::uint64_t>(bytes, 24);
    record.producer_seq = field<std::uint64_t>(bytes, 32);
    record.timestamp_unix_ms = field<std::uint64_t>(bytes, 40);
    record.leader_epoch = field<std::uint32_t>(bytes, 48);
    RecordParts parts{.kind = field<std::uint8_t>(bytes, KIND_AT),
                      .key = bytes.subspan(FIXED_BYTES, key_bytes),
                      .value = bytes.subspan(FIXED_BYTES + key_bytes, value_bytes),
                      .extensions = bytes.subspan(value_end)};
    if (parts.has_span()) parts.span = ByteReader(parts.key).u64();
    if (record.sequence + parts.span - 1 < record.sequence) return std::nullopt;
    ParsedRecord parsed = parse_record_parts(std::move(record), parts);
    parsed.size_bytes = record_bytes;
    return parsed;
}

bool RecordParts::has_span() const {
    return kind >= KIND_KAFKA_BATCH && kind <= KIND_GAP;
}

ParsedRecord parse_record_parts(SeenRecord head, const RecordParts& parts) {
    head.is_published = parts.kind == 0 || parts.kind == KIND_REPLAY;
    if (parts.has_span()) {
        head.span = {head.sequence, head.sequence + parts.span - 1};
        return {head, expand(head, parts), parts.value};
    }
    if (parts.kind == KIND_DEAD_LETTER) head.death = death_of(parts.value);
    if (parts.kind == KIND_REPLAY) {
        const ByteSpan original = original_of(parts.value);
        head.original_digest =
            payload_digest(parts.key.data(), parts.key.size(), original.data(), original.size());
    }
    read_content(parts.key, parts.value, parts.extensions, head);
    return {std::move(head), {}, parts.value};
}

const SeenRecord* find_covering(const std::map<std::uint64_t, SeenRecord>& log,
                                std::uint64_t sequence) {
    const auto found = log.lower_bound(sequence);
    if (found == log.end() || found->first - sequence > found->second.covered_before)
        return nullptr;
    return &found->second;
}

std::vector<ByteRange> find_spanning_records(ByteSpan bytes) {
    constexpr std::uint32_t EXTENSIONS_LENGTH_BITS = 0xff'ffff;
    std::vector<ByteRange> found;
    for (std::size_t at = 0; at + FIXED_BYTES <= bytes.size(); ++at) {
        const ByteSpan header = bytes.subspan(at);
        if (!is_spanning_header(header)) continue;
        const std::size_t size = FIXED_BYTES + SPAN_BYTES +
                                 field<std::uint32_t>(header, VALUE_LENGTH_AT) +
                                 (field<std::uint32_t>(header, KIND_AT) & EXTENSIONS_LENGTH_BITS);
        if (size == sizeof(std::uint32_t) + field<std::uint32_t>(header, 0))
            found.push_back({at, at + size});
    }
    return found;
}

std::uint64_t payload_digest(const std::byte* key, std::size_t key_bytes, const std::byte* value,
                             std::size_t value_bytes) {
    constexpr std::uint64_t FACTOR = 0x9E3779B97F4A7C15u;
    std::uint64_t hash = 14695981039346656037u;
    const auto mix = [&hash](std::uint64_t word) {
        hash = (hash ^ word) * FACTOR;
        hash ^= hash >> 32;
    };
    const auto mix_all = [&mix](const std::byte* bytes, std::size_t count) {
        mix(count);
        std::size_t at = 0;
        // Four lanes, for a single one would wait for each multiplication.
        std::uint64_t lanes[4] = {1, 2, 3, 4};
        constexpr std::size_t STRIDE_BYTES = sizeof(lanes);
        for (; count - at >= STRIDE_BYTES; at += STRIDE_BYTES) {
            std::uint64_t words[4];
            std::memcpy(words, bytes + at, sizeof(words));
#pragma GCC unroll 4  // or gcc keeps the lanes in memory
            for (std::size_t i = 0; i < 4; ++i) {
                lanes[i] = (lanes[i] ^ words[i]) * FACTOR;
                lanes[i] ^= lanes[i] >> 32;
            }
        }
        if (at > 0) {
            for (const std::uint64_t lane : lanes)
                mix(lane);
        }
        for (; at < count; at += 8) {
            std::uint64_t word = 0;
            std::memcpy(&word, bytes + at, std::min<std::size_t>(8, count - at));
            mix(word);
        }
    };
    mix_all(key, key_bytes);
    mix_all(value, value_bytes);
    return hash;
}

}  // namespace mortar::sim
