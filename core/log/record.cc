#include "core/log/record.h"

#include <algorithm>
#include <limits>

#include "core/base/hash.h"

namespace mortar {
namespace {

constexpr std::size_t CRC_FIELD_OFFSET = 4;
constexpr std::size_t CHECKED_OFFSET = 8;  // the checksum covers all from here on
constexpr std::uint16_t FLAG_KEY_PRESENT = 1;
constexpr std::uint16_t FLAG_EXTENSIONS_PRESENT = 4;
// The length of the extensions takes the three bytes after the kind.
constexpr unsigned KIND_SHIFT = 24;

std::uint16_t flags_of(RecordKind kind, std::size_t key_bytes, std::size_t extensions_bytes) {
    return (key_bytes > 0 && !has_span(kind) ? FLAG_KEY_PRESENT : 0) |
           (extensions_bytes > 0 ? FLAG_EXTENSIONS_PRESENT : 0);
}

struct FixedPart {
    std::uint32_t record_len = 0;
    std::uint16_t flags = 0;
    std::uint16_t key_len = 0;
    std::uint32_t value_len = 0;
    std::uint64_t sequence = 0;
    std::uint64_t producer_id = 0;
    std::uint64_t producer_seq = 0;
    std::uint64_t timestamp_unix_ms = 0;
    std::uint32_t leader_epoch = 0;
    std::uint8_t kind = 0;
    std::uint32_t extensions_len = 0;

    explicit FixedPart(ByteSpan bytes) {
        ByteReader reader(bytes.first(RECORD_FIXED_BYTES));
        record_len = reader.u32();
        (void)reader.u32();  // the checksum
        flags = reader.u16();
        key_len = reader.u16();
        value_len = reader.u32();
        sequence = reader.u64();
        producer_id = reader.u64();
        producer_seq = reader.u64();
        timestamp_unix_ms = reader.u64();
        leader_epoch = reader.u32();
        const std::uint32_t kind_and_length = reader.u32();
        kind = static_cast<std::uint8_t>(kind_and_length >> KIND_SHIFT);
        extensions_len = kind_and_length & ((1u << KIND_SHIFT) - 1);
        MORTAR_ASSERT(reader.finished());
    }
    const char* contradiction() const {
        if (key_len > RECORD_KEY_BYTES_MAX || value_len > RECORD_VALUE_BYTES_MAX) {
            return "key or value too long";
        }
        if (extensions_len > RECORD_EXTENSIONS_BYTES_MAX) return "extensions too long";
        if (record_len != RECORD_LEN_BASE + key_len + value_len + extensions_len)
            return "lengths do not add up";
        if (flags != flags_of(RecordKind{kind}, key_len, extensions_len)) return "flags do not fit";
        if (kind > static_cast<std::uint8_t>(RecordKind::GAP)) return "unknown kind";
        if (has_span(RecordKind{kind}) && key_len != RECORD_SPAN_BYTES) return "no span";
        if (RecordKind{kind} == RecordKind::GAP && (value_len != 0 || producer_id != 0))
            return "a gap has a value or a producer";
        if (sequence == 0) return "sequence 0";
        return nullptr;
    }
};

bool is_span_in_range(const Record& record) {
    if (record.span == 0 || record.span > UINT64_MAX - record.sequence.value) return false;
    return record.kind == RecordKind::GAP ? record.last() <= GAP_LAST_MAX
                                          : record.span <= BATCH_SPAN_MAX;
}

}  // namespace

void encode_record_at(MutableByteSpan into, const Record& record) {
    MORTAR_ASSERT(into.size() == record_bytes(record));
    MORTAR_ASSERT(record.key.size() <= RECORD_KEY_BYTES_MAX);
    MORTAR_ASSERT(record.value.size() <= RECORD_VALUE_BYTES_MAX);
    MORTAR_ASSERT(record.extensions.size() <= RECORD_EXTENSIONS_BYTES_MAX);
    MORTAR_ASSERT(record.sequence.value > 0);
    MORTAR_ASSERT(record.leader_epoch.value <= std::numeric_limits<std::uint32_t>::max());
    const bool spans = has_span(record.kind);
    MORTAR_ASSERT(spans ? record.key.empty() && record.span > 0 : record.span == 1);
    std::byte* at = into.data();
    const auto put = [&at](auto value) {
        store_be(at, value);
        at += sizeof value;
    };
    put(static_cast<std::uint32_t>(into.size() - RECORD_LEN_FIELD_BYTES));
    put(std::uint32_t{0});
    put(flags_of(record.kind, record.key.size(), record.extensions.size()));
    put(static_cast<std::uint16_t>(spans ? RECORD_SPAN_BYTES : record.key.size()));
    put(static_cast<std::uint32_t>(record.value.size()));
    put(record.sequence.value);
    put(record.producer_id.value);
    put(record.producer_seq.value);
    put(record.timestamp_unix_ms);
    put(static_cast<std::uint32_t>(record.leader_epoch.value));
    put(static_cast<std::uint32_t>(record.kind) << KIND_SHIFT |
        static_cast<std::uint32_t>(record.extensions.size()));
    if (spans) put(record.span);
    at = std::copy(record.key.begin(), record.key.end(), at);
    at = std::copy(record.value.begin(), record.value.end(), at);
    at = std::copy(record.extensions.begin(), record.extensions.end(), at);
    MORTAR_ASSERT(at == into.data() + into.size());
    store_be(into.data() + CRC_FIELD_OFFSET, crc32c(into.subspan(CHECKED_OFFSET)));
}

void encode_record(ByteVector& into, const Record& record) {
    const std::size_t at = into.size();
    into.resize(at + record_bytes(record));
    encode_record_at(MutableByteSpan(into).subspan(at), record);
}

bool looks_like_record(ByteSpan bytes) {
    return bytes.size() >= RECORD_FIXED_BYTES && FixedPart(bytes).contradiction() == nullptr;
}

std::uint64_t unverified_span(ByteSpan bytes) {
    if (bytes.size() < RECORD_FIXED_BYTES + RECORD_SPAN_BYTES ||
        !has_span(RecordKind{FixedPart(bytes).kind}) || !looks_like_record(bytes))
        return 1;
    return std::max<std::uint64_t>(load_be<std::uint64_t>(&bytes[RECORD_FIXED_BYTES]), 1);
}

std::optional<LeaderEpoch> unverified_leader_epoch(ByteSpan bytes) {
    if (!looks_like_record(bytes)) return std::nullopt;
    return LeaderEpoch(FixedPart(bytes).leader_epoch);
}

Result<Record> parse_record(ByteSpan bytes) {
    Result<Record> record = parse_unverified_record(bytes);
    if (!record.ok()) return record;
    const ByteSpan checked = bytes.first(record_bytes(*record)).subspan(CHECKED_OFFSET);
    if (crc32c(checked) != load_be<std::uint32_t>(bytes.data() + CRC_FIELD_OFFSET))
        record = make_error(ErrorCode::CHECKSUM_MISMATCH, "crc32c");
    return record;
}

Result<Record> parse_unverified_record(ByteSpan bytes) {
    if (bytes.size() < RECORD_LEN_FIELD_BYTES) return make_error(ErrorCode::TORN_TAIL, "no length");
    const std::uint32_t record_len = load_be<std::uint32_t>(bytes.data());
    if (record_len == 0) return make_error(ErrorCode::TORN_TAIL, "record_len 0");
    if (record_len < RECORD_LEN_BASE || record_len > RECORD_BYTES_MAX - RECORD_LEN_FIELD_BYTES) {
        return make_error(ErrorCode::CHECKSUM_MISMATCH, "record_len " + std::to_string(record_len));
    }
    if (bytes.size() - RECORD_LEN_FIELD_BYTES < record_len) {
        return make_error(ErrorCode::TORN_TAIL, "record_len " + std::to_string(record_len) +
                                                    " reaches behind the end of the bytes");
    }
    const FixedPart fixed(bytes);
    if (const char* what = fixed.contradiction()) {
        return make_error(ErrorCode::CHECKSUM_MISMATCH, what);
    }
    const ByteSpan all = bytes.first(RECORD_LEN_FIELD_BYTES + record_len);
    Record record;
    record.sequence = Sequence(fixed.sequence);
    record.producer_id = ProducerId(fixed.producer_id);
    record.producer_seq = ProducerSeq(fixed.producer_seq);
    record.timestamp_unix_ms = fixed.timestamp_unix_ms;
    record.leader_epoch = LeaderEpoch(fixed.leader_epoch);
    record.kind = static_cast<RecordKind>(fixed.kind);
    record.key = all.subspan(RECORD_FIXED_BYTES, fixed.key_len);
    record.value = all.subspan(RECORD_FIXED_BYTES + fixed.key_len, fixed.value_len);
    record.extensions = all.last(fixed.extensions_len);
    if (has_span(record.kind)) {
        record.span = load_be<std::uint64_t>(record.key.data());
        record.key = {};
        if (!is_span_in_range(record))
            return make_error(ErrorCode::CHECKSUM_MISMATCH, "span out of range");
    }
    return record;
}

}  // namespace mortar
