// kafka_codec: the part of Apache Kafka's protocol that a load generator needs, for one topic.
// Shape:    an encode appends a whole request, and a decode takes a response without its length. The versions are accepted by
//           Kafka 4 and have no tagged fields. The correlation id is always 0, since responses come in order.
// Errors:   MALFORMED_PAYLOAD; INTERNAL with Kafka's error code for a refusal.
// Source:   the protocol guide and the message format in Kafka's documentation.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "tools/programs/bench/versus/message.h"

namespace mortar::bench::versus::kafka {

// The most that a record adds to its value.
inline constexpr std::size_t RECORD_OVERHEAD_BYTES = 16;

struct Partition {
    std::int32_t leader_id = -1;
    std::size_t replica_count = 0;
    std::size_t in_sync_count = 0;
};

struct Metadata {
    std::map<std::int32_t, std::string> addresses;  // by broker id
    std::vector<Partition> partitions;
};

// The next offset to read, by partition.
using Offsets = std::map<std::uint16_t, std::uint64_t>;

// With a session, the broker remembers the partitions, and a Fetch names only those whose offsets have changed.
struct FetchSession {
    std::uint32_t id = 0;  // 0 asks for a new one
    std::uint32_t request_count = 0;
};

struct Fetched {
    std::uint32_t session_id = 0;  // 0 if the broker keeps none
    Offsets advanced;              // of the partitions that had records
    std::vector<ByteSpan> values;  // views of the response
};

void encode_create_topic(ByteVector& out, std::string_view topic, std::uint16_t partitions,
                         std::uint16_t replicas);
// A topic that exists is no error.
Result<void> decode_create_topic(ByteSpan response);
void encode_delete_topic(ByteVector& out, std::string_view topic);
Result<void> decode_delete_topic(ByteSpan response);

void encode_metadata(ByteVector& out, std::string_view topic);
Result<Metadata> decode_metadata(ByteSpan response);

// Asks for the first offsets of the keys of `partitions`, or for their ends.
void encode_list_offsets(ByteVector& out, std::string_view topic, const Offsets& partitions,
                         bool wants_end);
Result<Offsets> decode_list_offsets(ByteSpan response);

// With acks=all, and one uncompressed batch for each partition. The messages must be sorted by partition.
void encode_produce(ByteVector& out, std::string_view topic, std::span<const Message> messages,
                    ByteSpan filler, std::uint64_t unix_ms);
Result<void> decode_produce(ByteSpan response);

// With the limits and the waiting time that the Java consumer has by default.
void encode_fetch(ByteVector& out, std::string_view topic, const FetchSession& session,
                  const Offsets& from);
// Verifies checksums. Offsets must be the starts of batches, as those of ListOffsets and of Fetched are.
Result<Fetched> decode_fetch(ByteSpan response);

}  // namespace mortar::bench::versus::kafka
