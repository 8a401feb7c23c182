// kafka_codec: Kafka's messages for the simulator, in the broker's declarations and through the broker's codec.
// Owns: every message owns its values. The build derives these structs from core/kafka/protocol/messages, by kafka_messages.sed.
#pragma once

#include "sim/base/kafka_messages/all.h"

namespace mortar::sim::kafka_wire {

// What consumers put into JoinGroup and SyncGroup, in version 0 or 1.
struct Subscription {
    std::vector<std::string> topics = {};
    ByteVector user_data = {};
    std::int16_t version = 0;
    Topics<std::int32_t> owned = {};
};
struct Assignment {
    Topics<std::int32_t> topics = {};
    ByteVector user_data = {};
    std::int16_t version = 0;
};

inline bool operator==(const NamedBytes& one, const NamedBytes& other) {
    return one.name == other.name && one.bytes == other.bytes;
}
inline std::strong_ordering operator<=>(const Producer& one, const Producer& other) {
    return std::pair(one.id, one.producer_epoch) <=> std::pair(other.id, other.producer_epoch);
}

inline MemberClaim claim_in(const JoinGroupRequest& request) {
    return {request.group, -1, request.member};
}
inline MemberClaim claim_in(const ConsumerGroupHeartbeatRequest& request) {
    return {request.group, request.member_epoch, request.member};
}

#define MORTAR_KAFKA_API(name, ...) name##Response response_to(const name##Request&);
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
template <class Request>
using ResponseTo = decltype(response_to(std::declval<Request>()));

// Only kafka_codec.cc compiles the lists of fields. It finds a message's by this.
struct MessageKind {
    enum class Role : std::uint8_t { REQUEST, RESPONSE, SUBSCRIPTION, ASSIGNMENT };
    Role role;
    const Api* api = nullptr;  // the first, if several share the struct
};

template <class Message>
consteval MessageKind kind_of() {
    using enum MessageKind::Role;
#define MORTAR_KAFKA_API(name, key, ...)                                     \
    if (std::is_same_v<Message, name##Request>) return {REQUEST, &api::key}; \
    if (std::is_same_v<Message, name##Response>) return {RESPONSE, &api::key};
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
    if (std::is_same_v<Message, Subscription>) return {SUBSCRIPTION};
    if (std::is_same_v<Message, Assignment>) return {ASSIGNMENT};
    std::unreachable();
}
template <class Request>
inline constexpr Api API_OF = *kind_of<Request>().api;

// EXACT also requires that the message encodes to the same bytes, which checks its constant fields.
enum class Decoding : std::uint8_t { LENIENT, EXACT };

bool decode_erased(MessageKind kind, void* message, ByteSpan bytes, Encoding encoding,
                   Decoding decoding);
ByteVector encode_erased(MessageKind kind, void* message, Encoding encoding);
std::string print_erased(MessageKind kind, void* message, int version);
// It gives each topic of the message an id.
TopicIds invent_topic_ids(MessageKind kind, void* message, int version);

// The bytes of a request or response begin with the tagged fields of its header. Nothing unless they are exactly one message.
template <class Message>
std::optional<Message> decode(ByteSpan bytes, Encoding encoding = {},
                              Decoding decoding = Decoding::LENIENT) {
    Message message;
    if (!decode_erased(kind_of<Message>(), &message, bytes, encoding, decoding))
        return std::nullopt;
    return message;
}

template <class Message>
ByteVector encode(Message message, Encoding encoding = {}) {
    return encode_erased(kind_of<Message>(), &message, encoding);
}

// The fields that this version has, in the order of the wire. Those of a response that no model predicts are left out.
template <class Message>
std::string to_text(Message message, int version) {
    return print_erased(kind_of<Message>(), &message, version);
}

// Length, header and body. The body comes from encode.
ByteVector request_frame(std::int16_t key, std::int16_t version, std::int32_t correlation_id,
                         ByteSpan body);

}  // namespace mortar::sim::kafka_wire
