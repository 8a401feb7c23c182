// The fields that the records of groups and of transactions share in the offsets topic.
#pragma once

#include "core/kafka/group_table.h"
#include "core/meta/kafka_group_record.h"

namespace mortar::kafka {

ByteVector start_record(GroupRecord type, std::string_view name);
void put_text(ByteWriter& writer, std::string_view text);
// Returns the number of entries.
std::uint32_t put_offsets(ByteWriter& writer, const Offsets& offsets);

std::string_view take_text(ByteReader& reader);
PartitionKey take_key(ByteReader& reader);
// What follows the key in an entry. lowest: that of the partition's earlier entries, or negative.
CommittedOffset take_offset(ByteReader& reader, std::int64_t lowest);

}  // namespace mortar::kafka
