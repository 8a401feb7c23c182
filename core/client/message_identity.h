// Tells whether two deliveries carry the same message. The position is not enough: after a restore, another message can have it.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/ids.h"
#include "core/wire/messages.h"

namespace mortar::client {

// The lowest two bits of a fingerprint say what it was made from.
inline constexpr std::uint64_t NO_FINGERPRINT = 0;
inline constexpr std::uint64_t FINGERPRINT_OF_PRODUCER = 1;
inline constexpr std::uint64_t FINGERPRINT_OF_CONTENT = 2;

// From the producer's id and sequence, or else from the content: dead letters have no producer, and can share a timestamp.
inline std::uint64_t fingerprint_of(const wire::Msg& msg) {
    const auto combine = [](std::uint64_t first, std::uint64_t second, std::uint64_t kind) {
        constexpr std::uint64_t ODD_MULTIPLIER = 0x9e3779b97f4a7c15;
        return (first * ODD_MULTIPLIER + second) << 2 | kind;
    };
    if (msg.producer_id != ProducerId())
        return combine(msg.producer_id.value, msg.producer_seq.value, FINGERPRINT_OF_PRODUCER);
    const std::hash<std::string_view> hash;
    return combine(hash(as_string_view(msg.key)), hash(as_string_view(msg.value)),
                   FINGERPRINT_OF_CONTENT);
}

struct MessageIdentity {
    PartitionIndex partition;
    Sequence sequence;
    std::uint64_t fingerprint = NO_FINGERPRINT;  // none if the application kept only the ids
    std::uint64_t timestamp_unix_ms = 0;         // 0 if it came over wire version 1

    bool matches(const MessageIdentity& other) const {
        if (partition != other.partition || sequence != other.sequence) return false;
        const bool has_timestamps = timestamp_unix_ms != 0 && other.timestamp_unix_ms != 0;
        if (has_timestamps && timestamp_unix_ms != other.timestamp_unix_ms) return false;
        if (fingerprint == NO_FINGERPRINT || other.fingerprint == NO_FINGERPRINT) return true;
        // Compaction removes the producer from a Kafka batch.
        if (((fingerprint ^ other.fingerprint) & FINGERPRINT_OF_PRODUCER) != 0)
            return has_timestamps;
        return fingerprint == other.fingerprint;
    }
};

}  // namespace mortar::client
