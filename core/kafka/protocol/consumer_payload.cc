#include "core/kafka/protocol/consumer_payload.h"

namespace mortar::kafka {
namespace {

// Later versions may only add fields at the end.
constexpr std::int16_t PAYLOAD_VERSION_MAX = 3;

std::vector<TopicOf<std::int32_t>> read_topic_partitions(Reader& in) {
    return in.array([&in] { return TopicOf<std::int32_t>{in.string(), in.numbers()}; });
}

}  // namespace

std::optional<ClassicSubscription> parse_subscription(ByteSpan bytes) {
    Reader in(bytes);
    ClassicSubscription subscription{in.i16(), in.strings()};
    (void)in.nullable_bytes();  // user data
    // Some clients name version 1, but write version 0.
    if (subscription.version >= 1 && in.remaining() > 0)
        subscription.owned = read_topic_partitions(in);
    if (subscription.version >= 2) (void)in.i32();  // generation
    if (subscription.version >= 3) subscription.rack = in.nullable_string();
    if (in.failed() || subscription.version < 0) return std::nullopt;
    return subscription;
}

std::optional<ClassicAssignment> parse_assignment(ByteSpan bytes) {
    if (bytes.empty()) return ClassicAssignment();
    Reader in(bytes);
    (void)in.i16();  // version
    ClassicAssignment assignment{read_topic_partitions(in)};
    if (in.failed()) return std::nullopt;
    assignment.has_user_data = !in.nullable_bytes().value_or(ByteSpan()).empty();
    return assignment;
}

ByteVector encode_assignment(const PartitionsByTopic& topics, ByteSpan subscription) {
    ByteVector bytes;
    Writer out(bytes);
    out.i16(std::min(Reader(subscription).i16(), PAYLOAD_VERSION_MAX));
    out.count(topics.size());
    for (const auto& [name, indexes, id] : topics) {
        out.string(name);
        out.count(indexes.size());
        for (const std::int32_t index : indexes)
            out.i32(index);
    }
    out.null_count();  // user data
    return bytes;
}

}  // namespace mortar::kafka
