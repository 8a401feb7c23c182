#include "core/kafka/offset_records.h"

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

}  // namespace mortar::kafka
