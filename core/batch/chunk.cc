#include "core/batch/chunk.h"

#include "core/base/varint.h"
#include "core/batch/extensions.h"
#include "core/batch/kafka_batch.h"

namespace mortar {
namespace {

constexpr std::uint8_t CHUNK_VERSION = 1;

// The first byte of an index entry.
constexpr std::uint8_t ENTRY_KIND = 0x0F;
constexpr std::uint8_t ENTRY_NEW_PRODUCER = 0x10;
// The head of this Kafka batch is in the index, where it takes about 4 bytes in place of 44.
constexpr std::uint8_t ENTRY_SHORT_HEAD = 0x20;
// Restoring a head copies the batch, which is worthwhile only for small ones.
constexpr std::size_t SHORT_HEAD_BATCH_BYTES_MAX = 1024;
constexpr std::size_t RESTORED_BLOCK_BYTES = 16U << 10;
constexpr std::uint8_t SHORT_HEAD_CODEC = 0x07;
constexpr std::uint8_t SHORT_HEAD_APPEND_TIME = 0x08;

Error malformed_chunk() {
    return make_error(ErrorCode::MALFORMED_PAYLOAD,
                      "a chunk of a compacted partition is malformed");
}

// Modulo 2^64.
void write_difference(ByteWriter& writer, std::uint64_t value, std::uint64_t base) {
    write_varint(writer, to_zigzag(static_cast<std::int64_t>(value - base)));
}

std::uint64_t read_difference(ByteReader& reader, std::uint64_t base) {
    return base + static_cast<std::uint64_t>(from_zigzag(read_varint(reader)));
}

std::optional<kafka::BatchView> batch_with_short_head(const Record& record) {
    if (record.kind != RecordKind::KAFKA_BATCH || record.value.size() > SHORT_HEAD_BATCH_BYTES_MAX)
        return std::nullopt;
    const Result<kafka::BatchView> batch = kafka::view_batch(record.value);
    if (!batch.ok() || batch->other_attributes != 0 || batch->producer_id != -1 ||
        batch->producer_epoch != -1 || batch->first_sequence != -1 ||
        batch->last_offset_delta != record.span - 1)
        return std::nullopt;
    return *batch;
}

void write_short_head(ByteWriter& index, const kafka::BatchHead& head, const Record& record) {
    const auto first_timestamp = static_cast<std::uint64_t>(head.first_timestamp);
    index.u8(static_cast<std::uint8_t>(static_cast<std::uint8_t>(head.compression) |
                                       (head.has_append_time ? SHORT_HEAD_APPEND_TIME : 0)));
    write_difference(index, first_timestamp, record.timestamp_unix_ms);
    write_difference(index, static_cast<std::uint64_t>(head.max_timestamp), first_timestamp);
    write_varint(index, head.count);
}

kafka::BatchHead read_short_head(ByteReader& index, const Record& record) {
    const std::uint8_t attributes = index.u8();
    const std::uint64_t first_timestamp = read_difference(index, record.timestamp_unix_ms);
    kafka::BatchHead head;
    head.compression = static_cast<kafka::Compression>(attributes & SHORT_HEAD_CODEC);
    head.has_append_time = (attributes & SHORT_HEAD_APPEND_TIME) != 0;
    head.last_offset_delta = static_cast<std::uint32_t>(record.span - 1);
    head.first_timestamp = static_cast<std::int64_t>(first_timestamp);
    head.max_timestamp = static_cast<std::int64_t>(read_difference(index, first_timestamp));
    head.count = static_cast<std::uint32_t>(read_varint(index));
    return head;
}

class ChunkDecoder {
  public:
    ChunkDecoder(const ChunkHead& head, ByteSpan index, ByteSpan values, RecordBatch& into)
        : index_(index), values_(values), into_(into), next_(head.first), end_(head.last.next()) {
        record_.leader_epoch = head.leader_epoch;
    }

    bool run() {
        while (index_.remaining() > 0) {
            if (!read_entry()) return false;
            into_.records.push_back(record_);
        }
        return values_.finished();
    }

  private:
    bool read_entry() {
        const std::uint8_t flags = index_.u8();
        record_.kind = static_cast<RecordKind>(flags & ENTRY_KIND);
        if (record_.kind >= RecordKind::GAP || !read_sequences()) return false;
        record_.timestamp_unix_ms = read_difference(index_, record_.timestamp_unix_ms);
        if ((flags & ENTRY_NEW_PRODUCER) != 0) record_.producer_id.value = read_varint(index_);
        record_.producer_seq.value = read_difference(index_, record_.producer_seq.value);
        record_.key = has_span(record_.kind) ? ByteSpan() : index_.bytes(index_.u8());
        record_.extensions = index_.bytes(read_varint(index_));
        record_.value = values_.bytes(read_varint(index_));
        if ((flags & ENTRY_SHORT_HEAD) != 0) restore_head();
        return !index_.failed() && !values_.failed();
    }

    bool read_sequences() {
        const std::uint64_t left = sequence_distance(next_, end_);
        const std::uint64_t skipped = read_varint(index_);
        record_.span = has_span(record_.kind) ? read_varint(index_) : 1;
        if (skipped >= left || record_.span == 0 ||
            record_.span > std::min(left - skipped, BATCH_SPAN_MAX))
            return false;
        record_.sequence = next_.plus(skipped);
        next_ = record_.last().next();
        return true;
    }

    void restore_head() {
        const std::size_t bytes = kafka::STORED_HEAD_BYTES + record_.value.size();
        if (block_ == nullptr || block_->capacity() - block_->size() < bytes) {
            block_ = std::make_shared<ByteVector>();
            block_->reserve(bytes + std::min(RESTORED_BLOCK_BYTES, 2 * values_.remaining()));
            into_.owners.push_back(block_);
            into_.pinned_bytes += block_->capacity();
        }
        ByteWriter(*block_).zeros(kafka::STORED_HEAD_BYTES);
        ByteWriter(*block_).bytes(record_.value);
        const MutableByteSpan batch = MutableByteSpan(*block_).last(bytes);
        kafka::seal_batch(batch, read_short_head(index_, record_));
        record_.value = batch;
    }

    ByteReader index_;
    ByteReader values_;
    RecordBatch& into_;
    Sequence next_;
    Sequence end_;
    Record record_;  // an entry holds its differences from the one before
    std::shared_ptr<ByteVector> block_;
};

}  // namespace

Result<ChunkHead> chunk_head_of(const Record& chunk) {
    ByteReader reader(chunk.key);
    const std::uint8_t version = reader.u8();
    const ChunkHead head{.pass = reader.u64(),
                         .first = reader.id<Sequence>(),
                         .last = reader.id<Sequence>(),
                         .leader_epoch = reader.id<LeaderEpoch>(),
                         .pass_end = reader.id<Sequence>(),
                         .expired_through = reader.id<Sequence>(),
                         .last_tombstone = reader.id<Sequence>()};
    if (version != CHUNK_VERSION || !reader.finished() || head.first == Sequence(0) ||
        head.first > head.last || head.last.value > INT64_MAX)
        return malformed_chunk();
    return head;
}

Result<ChunkHead> decode_chunk(const Record& chunk, RecordBatch& into) {
    const ChunkHead head = MORTAR_TRY(chunk_head_of(chunk));
    const std::optional<ByteSpan> index = find_extension(chunk, Extension::CHUNK_INDEX);
    if (!index || !ChunkDecoder(head, *index, chunk.value, into).run()) return malformed_chunk();
    return head;
}

void ChunkWriter::reset(Sequence first) {
    next_ = first;
    previous_ = {};
    index_.clear();
    values_.clear();
}

void ChunkWriter::add(const Record& survivor) {
    MORTAR_ASSERT(survivor.sequence >= next_);
    MORTAR_ASSERT(survivor.kind != RecordKind::GAP);
    const std::optional<kafka::BatchView> batch = batch_with_short_head(survivor);
    const ByteSpan value = batch ? batch->messages : survivor.value;
    const bool has_new_producer = survivor.producer_id != previous_.producer_id;
    ByteWriter index(index_);
    index.u8(static_cast<std::uint8_t>(static_cast<std::uint8_t>(survivor.kind) |
                                       (has_new_producer ? ENTRY_NEW_PRODUCER : 0) |
                                       (batch ? ENTRY_SHORT_HEAD : 0)));
    write_varint(index, sequence_distance(next_, survivor.sequence));
    if (has_span(survivor.kind)) write_varint(index, survivor.span);
    write_difference(index, survivor.timestamp_unix_ms, previous_.timestamp_unix_ms);
    if (has_new_producer) write_varint(index, survivor.producer_id.value);
    write_difference(index, survivor.producer_seq.value, previous_.producer_seq.value);
    if (!has_span(survivor.kind)) {
        index.u8(static_cast<std::uint8_t>(survivor.key.size()));
        index.bytes(survivor.key);
    }
    write_varint(index, survivor.extensions.size());
    index.bytes(survivor.extensions);
    write_varint(index, value.size());
    if (batch) write_short_head(index, *batch, survivor);
    ByteWriter(values_).bytes(value);
    previous_ = survivor;
    next_ = survivor.last().next();
}

Result<Record> ChunkWriter::finish(const ChunkHead& head) {
    MORTAR_ASSERT(head.first <= head.last && next_ <= head.last.next());
    key_.clear();
    ByteWriter key(key_);
    key.u8(CHUNK_VERSION);
    key.u64(head.pass);
    key.id(head.first);
    key.id(head.last);
    key.id(head.leader_epoch);
    for (const Sequence sequence : {head.pass_end, head.expired_through, head.last_tombstone})
        key.id(sequence);
    extensions_.clear();
    append_extension(extensions_, Extension::CHUNK_INDEX, index_);
    if (values_.size() > RECORD_VALUE_BYTES_MAX || extensions_.size() > RECORD_EXTENSIONS_BYTES_MAX)
        return make_error(ErrorCode::LIMIT_REACHED, "a chunk exceeds the limits of a record");
    Record chunk;
    chunk.key = key_;
    chunk.value = values_;
    chunk.extensions = extensions_;
    return chunk;
}

}  // namespace mortar
