#include "core/wire/envelope.h"

#include <algorithm>
#include <string>

namespace mortar::wire {
namespace {

constexpr std::string_view MAGIC = "MMDL";
constexpr std::uint8_t VERSION = 1;
constexpr std::uint8_t LONG_IDS_VERSION = 2;

Error malformed(const std::string& what) {
    return make_error(ErrorCode::MALFORMED_PAYLOAD, "MMDL: " + what);
}

Hop read_hop(ByteReader& reader, bool has_long_ids) {
    Hop hop;
    hop.topic_id = TopicId(has_long_ids ? reader.u32() : reader.u16());
    hop.partition = reader.id<PartitionIndex>();
    hop.sequence = reader.id<Sequence>();
    hop.group_id = reader.id<GroupId>();
    hop.failures = reader.u32();
    hop.first_failure_unix_ms = reader.u64();
    hop.last_failure_unix_ms = reader.u64();
    hop.reason = static_cast<DeathReason>(reader.u8());
    return hop;
}

void write_hop(ByteWriter& writer, const Hop& hop, bool has_long_ids) {
    if (has_long_ids) {
        writer.u32(hop.topic_id.value);
    } else {
        writer.id(hop.topic_id);
    }
    writer.id(hop.partition);
    writer.id(hop.sequence);
    writer.id(hop.group_id);
    writer.u32(hop.failures);
    writer.u64(hop.first_failure_unix_ms);
    writer.u64(hop.last_failure_unix_ms);
    writer.u8(static_cast<std::uint8_t>(hop.reason));
}

}  // namespace

std::string_view death_reason_name(DeathReason reason) {
    return reason == DeathReason::REJECTED ? "rejected" : "failed";
}

ByteVector encode_envelope(std::span<const Hop> hops, ByteSpan original) {
    const bool has_long_ids = std::ranges::any_of(hops, is_long, &Hop::topic_id);
    const std::size_t head_bytes = envelope_head_bytes(hops.size(), has_long_ids);
    MORTAR_ASSERT(!hops.empty() && head_bytes <= MAX_ENVELOPE_HEAD_LEN);
    ByteVector value;
    value.reserve(head_bytes + original.size());
    ByteWriter writer(value);
    writer.bytes(as_byte_span(MAGIC));
    writer.u8(has_long_ids ? LONG_IDS_VERSION : VERSION);
    writer.u8(static_cast<std::uint8_t>(hops.size()));
    for (const Hop& hop : hops)
        write_hop(writer, hop, has_long_ids);
    MORTAR_ASSERT(value.size() == head_bytes);
    writer.bytes(original);
    return value;
}

Result<Envelope> decode_envelope(ByteSpan value) {
    ByteReader reader(value);
    if (as_string_view(reader.bytes(MAGIC.size())) != MAGIC)
        return malformed("the value does not begin with it: this is no dead letter");
    const std::uint8_t version = reader.u8();
    const std::uint8_t hop_count = reader.u8();
    if (reader.failed()) return malformed("it ends within its head");
    const bool has_long_ids = version == LONG_IDS_VERSION;
    if (version != VERSION && !has_long_ids)
        return malformed("version " + std::to_string(version) + " is not known, only 1 and 2");
    const std::size_t hop_bytes = has_long_ids ? LONG_HOP_BYTES : HOP_BYTES;
    const std::size_t hops_max = (MAX_ENVELOPE_HEAD_LEN - ENVELOPE_FIXED_BYTES) / hop_bytes;
    if (hop_count == 0 || hop_count > hops_max)
        return malformed(std::to_string(hop_count) + " hops, 1 to " + std::to_string(hops_max) +
                         " are possible");
    if (reader.remaining() < hop_count * hop_bytes) return malformed("it ends within its head");
    Envelope envelope;
    envelope.hops.reserve(hop_count);
    for (std::uint8_t i = 0; i < hop_count; ++i) {
        envelope.hops.push_back(read_hop(reader, has_long_ids));
        const Hop& hop = envelope.hops.back();
        if (hop.sequence == Sequence(0)) return malformed("a hop has sequence 0");
        if (hop.reason > DeathReason::REJECTED)
            return malformed("reason " + std::to_string(static_cast<unsigned>(hop.reason)) +
                             " is not defined");
    }
    if (has_long_ids && std::ranges::none_of(envelope.hops, is_long, &Hop::topic_id))
        return malformed("version 2 needs a long topic id");
    envelope.original = reader.rest();
    return envelope;
}

}  // namespace mortar::wire
