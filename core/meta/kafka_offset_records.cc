#include "core/meta/kafka_offset_records.h"

#include <algorithm>

namespace mortar::kafka {
namespace {

void put_offset(ByteWriter& writer, PartitionKey key, const CommittedOffset& committed) {
    writer.id(key.topic_id);
    writer.id(key.partition);
    writer.u64(static_cast<std::uint64_t>(committed.offset));
    writer.u32(static_cast<std::uint32_t>(committed.leader_epoch));
    put_text(writer, committed.metadata);
    writer.id(committed.topic_created_by);
}

}  // namespace

ByteVector start_record(GroupRecord type, std::string_view name) {
    ByteVector record;
    ByteWriter writer(record);
    writer.u8(GROUP_RECORD_VERSION);
    writer.u8(static_cast<std::uint8_t>(type));
    put_text(writer, name);
    return record;
}

void put_text(ByteWriter& writer, std::string_view text) {
    writer.u16(static_cast<std::uint16_t>(text.size()));
    writer.bytes(as_byte_span(text));
}

std::string_view take_text(ByteReader& reader) {
    return as_string_view(reader.bytes(reader.u16()));
}

PartitionKey take_key(ByteReader& reader) {
    return {reader.id<TopicId>(), reader.id<PartitionIndex>()};
}

std::uint32_t put_offsets(ByteWriter& writer, const Offsets& offsets) {
    auto count = static_cast<std::uint32_t>(offsets.size());
    for (const auto& [key, committed] : offsets) {
        // As an earlier commit, which the next entry replaces.
        if (committed.lowest_offset >= 0 && committed.lowest_offset < committed.offset) {
            put_offset(writer, key, {committed.lowest_offset, -1, {}, committed.topic_created_by});
            ++count;
        }
        put_offset(writer, key, committed);
    }
    return count;
}

CommittedOffset take_offset(ByteReader& reader, std::int64_t lowest) {
    CommittedOffset committed{static_cast<std::int64_t>(reader.u64()),
                              static_cast<std::int32_t>(reader.u32()),
                              std::string(take_text(reader)), reader.id<MutationId>()};
    committed.lowest_offset = lowest < 0 ? committed.offset : std::min(lowest, committed.offset);
    return committed;
}

void put_transaction(ByteWriter& writer, const TransactionFields& fields) {
    writer.u64(static_cast<std::uint64_t>(fields.producer_id));
    writer.u16(static_cast<std::uint16_t>(fields.producer_epoch));
    writer.u64(static_cast<std::uint64_t>(fields.previous_id));
    writer.u16(static_cast<std::uint16_t>(fields.previous_epoch));
    writer.u8(fields.state);
    writer.u8(fields.bump);
    writer.u32(static_cast<std::uint32_t>(fields.timeout_ms));
    writer.u64(static_cast<std::uint64_t>(fields.started_unix_ms));
    writer.u64(fields.token_id);
    writer.u64(fields.cluster_digest);
}

TransactionFields take_transaction(ByteReader& reader) {
    return {.producer_id = static_cast<std::int64_t>(reader.u64()),
            .producer_epoch = static_cast<std::int16_t>(reader.u16()),
            .previous_id = static_cast<std::int64_t>(reader.u64()),
            .previous_epoch = static_cast<std::int16_t>(reader.u16()),
            .state = reader.u8(),
            .bump = reader.u8(),
            .timeout_ms = static_cast<std::int32_t>(reader.u32()),
            .started_unix_ms = static_cast<std::int64_t>(reader.u64()),
            .token_id = reader.u64(),
            .cluster_digest = reader.u64()};
}

void put_partitions(ByteWriter& writer, std::uint64_t age_ms,
                    const std::map<PartitionKey, Sequence>& partitions) {
    writer.u64(age_ms);
    writer.u32(static_cast<std::uint32_t>(partitions.size()));
    for (const auto& [key, last] : partitions) {
        writer.id(key.topic_id);
        writer.id(key.partition);
        writer.id(last);
    }
}

TransactionPartitionFields take_partitions(ByteReader& reader) {
    TransactionPartitionFields fields{reader.u64(), {}};
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left) {
        const PartitionKey key = take_key(reader);
        fields.partitions[key] = reader.id<Sequence>();
    }
    return fields;
}

}  // namespace mortar::kafka
