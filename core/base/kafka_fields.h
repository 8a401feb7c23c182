// What a Kafka record has that a native message cannot express. READ and PUB carry it, so that tools can show and copy such records.
#pragma once

#include <optional>

#include "core/base/bytes.h"

namespace mortar {

// Its bytes are borrowed.
struct KafkaFields {
    static constexpr std::size_t FIXED_BYTES = 15;
    static constexpr std::size_t KEY_BYTES_MAX = 65'535;
    static constexpr std::size_t HEADERS_BYTES_MAX = 64u << 10;
    // Of key, value and headers together. The record and its dead letter still fit in a native frame.
    static constexpr std::size_t RECORD_BYTES_MAX = (16u << 20) - (256u << 10);

    std::int64_t timestamp_unix_ms = -1;  // the producer's; negative if there is none
    bool has_null_value = false;
    bool has_empty_key = false;  // otherwise a message without key bytes has no key
    ByteSpan long_key = {};      // empty unless the native key is shortened
    ByteSpan headers = {};       // as Kafka encodes them; empty if the native headers say the same
    bool has_append_time = false;  // not encoded: a copy keeps the time as its producer's

    std::size_t encoded_bytes() const { return FIXED_BYTES + long_key.size() + headers.size(); }
    ByteVector encode() const;
    static std::optional<KafkaFields> decode(ByteSpan bytes);
    // Why they cannot belong to a message with a key and a value of these sizes, or null.
    const char* find_conflict(std::size_t key_bytes, std::size_t value_bytes) const;
};

}  // namespace mortar
