#include "sim/image/seen_object.h"

#include "core/base/hash.h"

namespace mortar::sim {
namespace {

SeenTotals read_object_totals(ByteReader& reader) {
    SeenTotals totals;
    totals.record_count = reader.u64();
    totals.record_bytes = reader.u64();
    totals.kafka_bytes = reader.u64();
    totals.highest_stored_unix_ms = static_cast<std::int64_t>(reader.u64());
    totals.highest_event_unix_ms = static_cast<std::int64_t>(reader.u64());
    return totals;
}

// What the record counts for in `retention.bytes`.
std::uint64_t kafka_bytes_of(ByteSpan record, const ParsedRecord& parsed) {
    constexpr std::size_t KIND_OFFSET = 52;
    constexpr std::byte KAFKA_BATCH{4};
    constexpr std::byte GAP{6};
    constexpr std::size_t BYTES_BEFORE_BATCH_CRC = 17;
    if (record[KIND_OFFSET] == KAFKA_BATCH) return BYTES_BEFORE_BATCH_CRC + parsed.value.size();
    return record[KIND_OFFSET] == GAP ? 0 : parsed.size_bytes;
}

std::optional<SeenBlock> parse_object_block(ByteSpan bytes, const SeenEntry::Block& expected) {
    if (crc32c(bytes) != expected.checksum || expected.totals.record_bytes > bytes.size())
        return std::nullopt;
    SeenBlock block;
    std::uint64_t next = expected.first;
    std::uint64_t record_count = 0;
    std::uint64_t kafka_bytes = 0;
    for (ByteSpan rest = bytes.first(expected.totals.record_bytes); !rest.empty(); ++record_count) {
        const std::optional<ParsedRecord> parsed = parse_seen_record(rest);
        if (!parsed || parsed->head.sequence != next) return std::nullopt;
        const std::span<const SeenRecord> messages = parsed->messages();
        block.messages.insert(block.messages.end(), messages.begin(), messages.end());
        next = parsed->last() + 1;
        kafka_bytes += kafka_bytes_of(rest, *parsed);
        rest = rest.subspan(parsed->size_bytes);
    }
    ByteReader reader(bytes.subspan(expected.totals.record_bytes));
    while (!reader.failed() && reader.offset() < bytes.size() - expected.totals.record_bytes) {
        SeenAbort& abort = block.aborts.emplace_back();
        abort.producer_id = reader.u64();
        abort.first = reader.u64();
        abort.marker = reader.u64();
    }
    if (reader.failed() || next != expected.last + 1 ||
        record_count != expected.totals.record_count || kafka_bytes != expected.totals.kafka_bytes)
        return std::nullopt;
    return block;
}

}  // namespace

std::optional<SeenEntry> parse_index_record(ByteSpan value) {
    ByteReader reader(value);
    if (reader.u8() != 1) return std::nullopt;
    SeenEntry entry;
    entry.name = as_string_view(reader.bytes(reader.u16()));
    entry.size_bytes = reader.u64();
    entry.bytes_before = reader.u64();
    entry.before = read_object_totals(reader);
    for (std::size_t left = reader.u16(); left > 0; --left) {
        const std::uint64_t leader_epoch = reader.u64();
        entry.leader_epochs[reader.u64()] = leader_epoch;
    }
    for (std::size_t left = reader.u16(); left > 0; --left) {
        SeenEntry::Block& block = entry.blocks.emplace_back();
        block.offset = reader.u64();
        block.size_bytes = reader.u32();
        block.checksum = reader.u32();
        block.first = reader.u64();
        block.last = reader.u64();
        (void)reader.u64();  // the time of its first record
        block.totals = read_object_totals(reader);
    }
    if (reader.failed() || entry.blocks.empty()) return std::nullopt;
    entry.first = entry.blocks.front().first;
    entry.last = entry.blocks.back().last;
    return entry;
}

std::optional<std::vector<SeenBlock>> parse_object(ByteSpan bytes, const SeenEntry& entry) {
    constexpr std::string_view MAGIC = "MQOB";
    constexpr std::size_t FOOTER_BYTES = 12;
    ByteReader reader(bytes);
    if (bytes.size() != entry.size_bytes || as_string_view(reader.bytes(MAGIC.size())) != MAGIC)
        return std::nullopt;
    (void)reader.bytes(2 + 4 + 2);     // version, topic and partition
    (void)reader.bytes(reader.u16());  // the topic's name
    const ByteSpan header = bytes.first(reader.offset());
    std::vector<SeenBlock> blocks;
    for (const SeenEntry::Block& expected : entry.blocks) {
        const bool follows =
            blocks.empty() || blocks.back().messages.back().sequence + 1 == expected.first;
        if (reader.offset() != expected.offset || !follows) return std::nullopt;
        std::optional<SeenBlock> block =
            parse_object_block(reader.bytes(expected.size_bytes), expected);
        if (!block || block->messages.empty()) return std::nullopt;
        blocks.push_back(std::move(*block));
    }
    const ByteSpan trailer = reader.rest();
    if (trailer.size() < FOOTER_BYTES) return std::nullopt;
    const ByteSpan own_entry = trailer.first(trailer.size() - FOOTER_BYTES);
    ByteReader footer(trailer.last(FOOTER_BYTES));
    const bool is_whole = footer.u32() == own_entry.size() &&
                          footer.u32() == crc32c(own_entry, crc32c(header)) &&
                          as_string_view(footer.rest()) == MAGIC;
    if (!is_whole || parse_index_record(own_entry) != entry) return std::nullopt;
    return blocks;
}

}  // namespace mortar::sim
