#include "sim/image/seen_chunk.h"

#include "core/base/hash.h"
#include "core/base/varint.h"

namespace mortar::sim {
namespace {

// In the first byte of an index entry.
constexpr std::uint8_t SURVIVOR_KIND_BITS = 0x0f;
constexpr std::uint8_t SURVIVOR_HAS_PRODUCER = 0x10;
constexpr std::uint8_t SURVIVOR_HAS_SHORT_HEAD = 0x20;

std::uint64_t read_zigzag(ByteReader& index) {
    return static_cast<std::uint64_t>(from_zigzag(read_varint(index)));
}

// The Kafka batch from its checksum on.
ByteVector with_full_head(ByteReader& index, const SeenRecord& head, const RecordParts& parts) {
    ByteVector batch(sizeof(std::uint32_t));
    ByteWriter writer(batch);
    writer.u16(index.u8());  // attributes
    writer.u32(static_cast<std::uint32_t>(parts.span - 1));
    const std::uint64_t base_time = head.timestamp_unix_ms + read_zigzag(index);
    writer.u64(base_time);
    writer.u64(base_time + read_zigzag(index));
    writer.u64(UINT64_MAX);  // no producer id, epoch or sequence
    writer.u16(UINT16_MAX);
    writer.u32(UINT32_MAX);
    writer.u32(static_cast<std::uint32_t>(read_varint(index)));
    writer.bytes(parts.value);
    store_be(batch.data(), crc32c(ByteSpan(batch).subspan(sizeof(std::uint32_t))));
    return batch;
}

// head: the numbers of the previous entry, with the sequence that follows it.
bool read_survivor(ByteReader& index, ByteReader& values, SeenRecord& head, SeenChunk& chunk) {
    const std::uint8_t flags = index.u8();
    RecordParts parts{.kind = static_cast<std::uint8_t>(flags & SURVIVOR_KIND_BITS)};
    head.sequence += read_varint(index);
    if (parts.has_span()) parts.span = read_varint(index);
    head.timestamp_unix_ms += read_zigzag(index);
    if ((flags & SURVIVOR_HAS_PRODUCER) != 0) head.producer_id = read_varint(index);
    head.producer_seq += read_zigzag(index);
    if (!parts.has_span()) parts.key = index.bytes(index.u8());
    parts.extensions = index.bytes(read_varint(index));
    parts.value = values.bytes(read_varint(index));
    ByteVector batch;
    if ((flags & SURVIVOR_HAS_SHORT_HEAD) != 0) {
        batch = with_full_head(index, head, parts);
        parts.value = batch;
    }
    if (index.failed() || values.failed()) return false;
    const ParsedRecord parsed = parse_record_parts(head, parts);
    for (const SeenRecord& message : parsed.messages()) {
        if (!message.is_gap || message.marker != SeenMarker::NONE)
            chunk.survivors.push_back(message);
    }
    head.sequence += parts.span;
    return parsed.last() <= chunk.last;
}

}  // namespace

std::optional<SeenChunk> parse_chunk(const SeenRecord& record) {
    const ChunkBytes* bytes = record.chunk.bytes.get();
    if (bytes == nullptr) return std::nullopt;
    ByteReader key(bytes->key);
    if (key.u8() != 1) return std::nullopt;
    SeenChunk chunk;
    SeenRecord head;
    chunk.pass = key.u64();
    head.sequence = chunk.first = key.u64();
    chunk.last = key.u64();
    head.leader_epoch = static_cast<std::uint32_t>(key.u64());
    chunk.pass_end = key.u64();
    ByteReader values(bytes->values);
    for (ByteReader index(bytes->index); !index.finished();) {
        if (!read_survivor(index, values, head, chunk)) return std::nullopt;
    }
    if (key.failed() || !values.finished()) return std::nullopt;
    return chunk;
}

}  // namespace mortar::sim
