#include "core/cold/object_format.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/work.h"

namespace mortar {
namespace {

constexpr std::string_view OBJECT_MAGIC = "MQOB";
constexpr std::uint16_t OBJECT_VERSION = 1;
constexpr std::size_t OBJECT_FOOTER_BYTES = 4 + 4 + OBJECT_MAGIC.size();
constexpr std::size_t BLOCK_ABORT_BYTES = 3 * sizeof(std::uint64_t);

// An abort is held as it was stored, and in the list.
std::size_t block_memory_bytes(std::size_t record_bytes, std::size_t record_count,
                               std::size_t abort_count) {
    constexpr std::size_t BOOKKEEPING_BYTES = 384;
    return BOOKKEEPING_BYTES + record_bytes + record_count * sizeof(std::uint32_t) +
           2 * abort_count * BLOCK_ABORT_BYTES;
}

Error corrupt_block(const ObjectEntry& entry, std::size_t index, std::string_view reason) {
    const BlockEntry& block = entry.blocks[index];
    return make_error(ErrorCode::OBJECT_CORRUPT,
                      fmt::format("object {} is corrupt: its {} bytes at offset {} {}", entry.name,
                                  block.size_bytes, block.offset, reason));
}

Error corrupt_object(std::string_view reason) {
    return make_error(ErrorCode::OBJECT_CORRUPT, fmt::format("the object is corrupt: {}", reason));
}

}  // namespace

ObjectBuilder::ObjectBuilder(PartitionKey source, std::string_view topic_name,
                             const ObjectLimits& limits, ByteVector buffer)
    : limits_(limits), bytes_(std::move(buffer)) {
    MORTAR_ASSERT(bytes_.empty() && limits.block_bytes <= BLOCK_BYTES_MAX / 4);
    ByteWriter writer(bytes_);
    writer.bytes(as_byte_span(OBJECT_MAGIC));
    writer.u16(OBJECT_VERSION);
    writer.u32(source.topic_id.value);
    writer.id(source.partition);
    writer.u16(static_cast<std::uint16_t>(topic_name.size()));
    writer.bytes(as_byte_span(topic_name));
}

std::size_t ObjectBuilder::add(std::span<const Record> records, const AbortList& aborted) {
    std::size_t count = 0;
    while (count < records.size() && !is_full_) {
        const Sequence from = records[count].sequence;
        bool ends_block = false;
        while (count < records.size() && !ends_block) {
            add_record(records[count++]);
            is_full_ = bytes_.size() >= limits_.object_bytes ||
                       entry_.epochs.size() == OBJECT_EPOCH_COUNT_MAX;
            ends_block =
                is_full_ || entry_.blocks.back().totals.record_bytes >= limits_.block_bytes;
        }
        for (const AbortedTransaction& each : aborted.overlapping(from, last()))
            aborted_.try_emplace(each.marker, each);
        if (ends_block) close_block();
    }
    return count;
}

void ObjectBuilder::add_record(const Record& record) {
    MORTAR_ASSERT(is_empty() || record.sequence == last().next());
    if (!std::exchange(has_open_block_, true))
        entry_.blocks.push_back({bytes_.size(), 0, 0, record.sequence, {}, 0, {}});
    BlockEntry& block = entry_.blocks.back();
    block.last = record.last();
    block.totals.add(record);
    if (block.first_unix_ms == 0 && record.kind != RecordKind::GAP)
        block.first_unix_ms = record.timestamp_unix_ms;
    if (entry_.epochs.empty() || entry_.epochs.back().leader_epoch != record.leader_epoch)
        entry_.epochs.push_back({record.leader_epoch, record.sequence});
    count_work(&WorkCounts::bytes, 3 * record.value.size());
    encode_record(bytes_, record);
}

void ObjectBuilder::close_block() {
    ByteWriter writer(bytes_);
    for (const auto& [marker, aborted] : aborted_) {
        writer.id(aborted.producer_id);
        writer.id(aborted.first);
        writer.id(marker);
    }
    aborted_.clear();
    BlockEntry& block = entry_.blocks.back();
    const ByteSpan bytes = ByteSpan(bytes_).subspan(block.offset);
    MORTAR_ASSERT(bytes.size() <= BLOCK_BYTES_MAX);
    block.size_bytes = static_cast<std::uint32_t>(bytes.size());
    block.crc = crc32c(bytes);
    has_open_block_ = false;
    is_full_ = is_full_ || entry_.blocks.size() == OBJECT_BLOCK_COUNT_MAX;
}

BuiltObject ObjectBuilder::finish(std::string name, const ObjectEntry* previous) && {
    MORTAR_ASSERT(!is_empty() && !name.empty() && name.size() <= OBJECT_NAME_BYTES_MAX);
    if (has_open_block_) close_block();
    entry_.name = std::move(name);
    if (previous != nullptr) {
        entry_.before = previous->running_totals();
        entry_.bytes_before = previous->bytes_before + previous->size_bytes;
    }
    entry_.size_bytes = bytes_.size() + encode_entry(entry_).size() + OBJECT_FOOTER_BYTES;
    const ByteVector encoded = encode_entry(entry_);
    const std::uint32_t header_crc = crc32c(ByteSpan(bytes_).first(entry_.blocks.front().offset));
    ByteWriter writer(bytes_);
    writer.bytes(encoded);
    writer.u32(static_cast<std::uint32_t>(encoded.size()));
    writer.u32(crc32c(encoded, header_crc));
    writer.bytes(as_byte_span(OBJECT_MAGIC));
    return {std::move(entry_), std::make_shared<ByteVector>(std::move(bytes_))};
}

Result<ColdBlock> ColdBlock::decode(const ObjectEntry& entry, std::size_t block, ByteVector bytes) {
    const BlockEntry& expected = entry.blocks[block];
    count_work(&WorkCounts::bytes, bytes.size());
    if (bytes.size() != expected.size_bytes || crc32c(bytes) != expected.crc)
        return corrupt_block(entry, block, "have the wrong checksum");
    ColdBlock decoded;
    decoded.bytes_ = std::make_shared<const ByteVector>(std::move(bytes));
    decoded.record_bytes_ = expected.totals.record_bytes;
    decoded.memory_bytes_ = memory_bytes(expected);
    decoded.first_ = expected.first;
    decoded.last_ = expected.last;
    if (!decoded.read_records(expected) || !decoded.read_aborted())
        return corrupt_block(entry, block, "are malformed");
    return decoded;
}

bool ColdBlock::read_records(const BlockEntry& block) {
    const ByteSpan records = ByteSpan(*bytes_).first(record_bytes_);
    offsets_.reserve(block.totals.record_count);
    Sequence next = block.first;
    for (std::size_t offset = 0; offset < records.size();) {
        const Result<Record> record = parse_unverified_record(records.subspan(offset));
        if (!record.ok() || record->sequence != next) return false;
        offsets_.push_back(static_cast<std::uint32_t>(offset));
        offset += record_bytes(*record);
        next = record->last().next();
    }
    return next == block.last.next() && offsets_.size() == block.totals.record_count;
}

bool ColdBlock::read_aborted() {
    ByteReader reader(ByteSpan(*bytes_).subspan(record_bytes_));
    if (reader.remaining() % BLOCK_ABORT_BYTES != 0) return false;
    while (reader.remaining() > 0) {
        const AbortedTransaction each{reader.id<ProducerId>(), reader.id<Sequence>(),
                                      reader.id<Sequence>()};
        if (each.first >= each.marker || each.marker <= aborted_.last_marker()) return false;
        aborted_.add(each);
    }
    return true;
}

Record ColdBlock::record(std::size_t index) const {
    return parse_unverified_record(bytes_of(index, index + 1)).value();
}

ByteSpan ColdBlock::bytes_of(std::size_t first, std::size_t end) const {
    MORTAR_ASSERT(first < end && end <= offsets_.size());
    const std::size_t end_offset = end == offsets_.size() ? record_bytes_ : offsets_[end];
    return ByteSpan(*bytes_).subspan(offsets_[first], end_offset - offsets_[first]);
}

std::size_t ColdBlock::index_of(Sequence sequence) const {
    const auto is_before = [&](std::uint32_t offset) {
        return parse_unverified_record(ByteSpan(*bytes_).subspan(offset))->last() < sequence;
    };
    const auto found = std::ranges::partition_point(offsets_, is_before);
    MORTAR_ASSERT(found != offsets_.end());
    return static_cast<std::size_t>(found - offsets_.begin());
}

ColdBlock ColdBlock::part_from(Sequence sequence, std::size_t bytes) const {
    const std::size_t first = index_of(sequence);
    std::size_t end = first + 1;
    while (end < record_count() && bytes_of(first, end).size() < bytes)
        ++end;
    ColdBlock part;
    const ByteSpan records = bytes_of(first, end);
    count_work(&WorkCounts::bytes, records.size());
    part.bytes_ = std::make_shared<const ByteVector>(records.begin(), records.end());
    part.record_bytes_ = records.size();
    part.first_ = record(first).sequence;
    part.last_ = record(end - 1).last();
    part.offsets_.reserve(end - first);
    for (std::size_t i = first; i < end; ++i)
        part.offsets_.push_back(offsets_[i] - offsets_[first]);
    const std::vector<AbortedTransaction> aborted = aborted_.overlapping(part.first_, part.last_);
    for (const AbortedTransaction& each : aborted)
        part.aborted_.add(each);
    part.memory_bytes_ = block_memory_bytes(records.size(), end - first, aborted.size());
    return part;
}

std::size_t ColdBlock::memory_bytes(const BlockEntry& block) {
    const RecordTotals& totals = block.totals;
    return block_memory_bytes(totals.record_bytes, totals.record_count,
                              (block.size_bytes - totals.record_bytes) / BLOCK_ABORT_BYTES);
}

Result<ObjectDescription> describe_object(ByteSpan bytes) {
    ByteReader header(bytes);
    if (as_string_view(header.bytes(OBJECT_MAGIC.size())) != OBJECT_MAGIC)
        return corrupt_object("it does not begin with MQOB");
    if (const std::uint16_t version = header.u16(); version > OBJECT_VERSION) {
        return make_error(ErrorCode::UNSUPPORTED_FORMAT,
                          fmt::format("the object has version {}", version));
    }
    ObjectDescription description;
    description.source = {TopicId(header.u32()), header.id<PartitionIndex>()};
    description.topic_name = as_string_view(header.bytes(header.u16()));
    if (header.remaining() < OBJECT_FOOTER_BYTES) return corrupt_object("it is too short");
    ByteReader footer(bytes.last(OBJECT_FOOTER_BYTES));
    const std::size_t entry_bytes = footer.u32();
    const std::uint32_t crc = footer.u32();
    if (as_string_view(footer.rest()) != OBJECT_MAGIC ||
        entry_bytes > header.remaining() - OBJECT_FOOTER_BYTES)
        return corrupt_object("it does not end with a footer");
    const std::size_t entry_offset = bytes.size() - OBJECT_FOOTER_BYTES - entry_bytes;
    const ByteSpan encoded = bytes.subspan(entry_offset, entry_bytes);
    if (crc32c(encoded, crc32c(bytes.first(header.offset()))) != crc)
        return corrupt_object("its header or its entry has the wrong checksum");
    description.entry = MORTAR_TRY(decode_entry(encoded));
    const ObjectEntry& entry = description.entry;
    if (entry.size_bytes != bytes.size() || entry.blocks.front().offset != header.offset() ||
        entry.blocks.back().offset + entry.blocks.back().size_bytes != entry_offset)
        return corrupt_object("its size differs from what its entry says");
    for (std::size_t i = 0; i < entry.blocks.size(); ++i) {
        const ByteSpan block = bytes.subspan(entry.blocks[i].offset, entry.blocks[i].size_bytes);
        MORTAR_TRY(ColdBlock::decode(entry, i, ByteVector(block.begin(), block.end())));
    }
    return description;
}

}  // namespace mortar
