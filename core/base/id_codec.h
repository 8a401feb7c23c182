// The stored form of a log's key: u16 topic id and u16 partition. The ledger has the topic id that introduces a long id
// elsewhere (bytes.h), so a key with a long id is LONG_KEY_MARK, u32 topic id and u16 partition.
#pragma once

#include "core/base/bytes.h"

namespace mortar {

inline constexpr PartitionKey LONG_KEY_MARK{TopicId(0), PartitionIndex(0xFFFF)};
inline constexpr std::size_t SHORT_KEY_BYTES = 4;
inline constexpr std::size_t LONG_KEY_BYTES = 10;

constexpr std::size_t log_key_bytes(PartitionKey key) {
    return is_long(key.topic_id) ? LONG_KEY_BYTES : SHORT_KEY_BYTES;
}

// Calls put with each of the key's integers.
template <class Put>
void put_log_key(PartitionKey key, const Put& put) {
    if (is_long(key.topic_id)) [[unlikely]] {
        put(short_topic_id(LONG_KEY_MARK.topic_id));
        put(LONG_KEY_MARK.partition.value);
        put(key.topic_id.value);
    } else {
        put(short_topic_id(key.topic_id));
    }
    put(key.partition.value);
}

inline void write_log_key(ByteWriter& writer, PartitionKey key) {
    put_log_key(key, [&writer](auto value) { writer.number(value); });
}

inline PartitionKey read_log_key(ByteReader& reader) {
    const PartitionKey key{TopicId(reader.u16()), reader.id<PartitionIndex>()};
    if (key != LONG_KEY_MARK) [[likely]]
        return key;
    return {reader.long_topic_id(), reader.id<PartitionIndex>()};
}

}  // namespace mortar
