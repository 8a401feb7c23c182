// envelope: what a dead letter's value is: where the message died, each time, then the value that was published (MMDL).
// Shape:     "MMDL", u8 version 1, u8 hop count, then per hop u16 topic_id, u16 partition, u64 sequence, u16 group_id,
//            u32 failures, u64 first and u64 last failure in unix ms, u8 reason; the original value is the rest.
//            Version 2 has a u32 topic_id, and is used exactly if some hop has a long one.
// Units:     *_unix_ms are for people and decide nothing.
// Owns:      nothing: original borrows the value that was decoded.
// Errors:    decode_envelope: MALFORMED_PAYLOAD, detail "MMDL: what is wrong".
// Invariant: the head is at most MAX_ENVELOPE_HEAD_LEN. The oldest death is first.
// Source:    contract 7 (MMDL), L1, L4.
#pragma once

#include <span>
#include <vector>

#include "core/base/result.h"
#include "core/wire/messages.h"

namespace mortar::wire {

enum class DeathReason : std::uint8_t {
    FAILED = 0,    // its last failure was the delivery_max_attempts-th
    REJECTED = 1,  // by NACK REJECT
};
// "failed", "rejected"
std::string_view death_reason_name(DeathReason reason);

// One death of a message: the record that died, and in which group.
struct Hop {
    TopicId topic_id{};
    PartitionIndex partition{};
    Sequence sequence{};
    GroupId group_id{};
    std::uint32_t failures = 0;
    std::uint64_t first_failure_unix_ms = 0;
    std::uint64_t last_failure_unix_ms = 0;
    DeathReason reason = DeathReason::FAILED;
    bool operator==(const Hop&) const = default;
};

struct Envelope {
    std::vector<Hop> hops;  // at least one
    ByteSpan original;
};

inline constexpr std::size_t ENVELOPE_FIXED_BYTES = 6;
inline constexpr std::size_t HOP_BYTES = 35;
inline constexpr std::size_t LONG_HOP_BYTES = 37;
// What an envelope can hold; a PUB with more than PATH_HOPS_MAX is DLQ_PATH_OVERFLOW.
inline constexpr std::size_t ENVELOPE_HOPS_MAX =
    (MAX_ENVELOPE_HEAD_LEN - ENVELOPE_FIXED_BYTES) / HOP_BYTES;
inline constexpr std::size_t PATH_HOPS_MAX = 4;
static_assert(PATH_HOPS_MAX < ENVELOPE_HOPS_MAX);

constexpr std::size_t envelope_head_bytes(std::size_t hop_count, bool has_long_ids = false) {
    return ENVELOPE_FIXED_BYTES + hop_count * (has_long_ids ? LONG_HOP_BYTES : HOP_BYTES);
}
static_assert(envelope_head_bytes(PATH_HOPS_MAX + 1, true) <= MAX_ENVELOPE_HEAD_LEN);

// 1 to ENVELOPE_HOPS_MAX hops; one fewer with long ids.
ByteVector encode_envelope(std::span<const Hop> hops, ByteSpan original);
Result<Envelope> decode_envelope(ByteSpan value);

}  // namespace mortar::wire
