// The fields that the records of groups and of transactions share in the offsets topic. Backups read them too.
#pragma once

#include <map>
#include <string>

#include "core/base/ids.h"
#include "core/meta/kafka_group_record.h"

namespace mortar::kafka {

struct CommittedOffset {
    std::int64_t offset = -1;
    std::int32_t leader_epoch = -1;
    std::string metadata = {};
    MutationId topic_created_by = {};  // tells the topic from a later one with its id
    std::int64_t lowest_offset = -1;   // from which the group has read; negative if unknown
    bool operator==(const CommittedOffset&) const = default;
};
using Offsets = std::map<PartitionKey, CommittedOffset>;
using GroupOffsets = std::map<std::string, Offsets, std::less<>>;

// How a TRANSACTION or TRANSACTION_COMMIT record continues after its id. Its partitions follow, and then its groups' offsets.
struct TransactionFields {
    std::int64_t producer_id = 0;
    std::int16_t producer_epoch = 0;
    std::int64_t previous_id = 0;
    std::int16_t previous_epoch = 0;
    std::uint8_t state = 0;
    std::uint8_t bump = 0;
    std::int32_t timeout_ms = 0;
    std::int64_t started_unix_ms = 0;
    std::uint64_t token_id = 0;
    std::uint64_t cluster_digest = 0;
};
// How a TRANSACTION_ADDITION continues, and the others after those fields.
struct TransactionPartitionFields {
    std::uint64_t age_ms = 0;
    std::map<PartitionKey, Sequence> partitions;
};

ByteVector start_record(GroupRecord type, std::string_view name);
void put_text(ByteWriter& writer, std::string_view text);
// Returns the number of entries.
std::uint32_t put_offsets(ByteWriter& writer, const Offsets& offsets);
void put_transaction(ByteWriter& writer, const TransactionFields& fields);
void put_partitions(ByteWriter& writer, std::uint64_t age_ms,
                    const std::map<PartitionKey, Sequence>& partitions);

std::string_view take_text(ByteReader& reader);
PartitionKey take_key(ByteReader& reader);
// What follows the key in an entry. lowest: that of the partition's earlier entries, or negative.
CommittedOffset take_offset(ByteReader& reader, std::int64_t lowest);
TransactionFields take_transaction(ByteReader& reader);
TransactionPartitionFields take_partitions(ByteReader& reader);

}  // namespace mortar::kafka
