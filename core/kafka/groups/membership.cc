#include "core/kafka/groups/membership.h"

#include <algorithm>

#include "core/kafka/protocol/topic_names.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t MEMBER_MEMORY_BYTES = 512;
constexpr std::size_t PROTOCOL_MEMORY_BYTES = 64;

ByteVector read_owned_bytes(Reader& in) {
    const ByteSpan bytes = in.bytes();
    return {bytes.begin(), bytes.end()};
}

// A client wrote these bytes, and nothing has checked them.
void add_subscription(TopicNames& topics, ByteSpan subscription) {
    Reader in(subscription);
    (void)in.i16();  // version
    for (const std::string_view name : in.strings()) {
        if (std::optional<std::string> native = native_topic_name(name))
            topics.insert(std::move(*native));
    }
}

}  // namespace

TopicNames subscriptions_of(const Membership& membership) {
    TopicNames topics;
    if (membership.protocol_type != CONSUMER_PROTOCOL_TYPE) return topics;
    const ByteVector* previous = nullptr;  // most members subscribe alike
    for (const auto& [member_id, member] : membership.members) {
        for (const Member::Protocol& protocol : member.protocols) {
            if (previous == nullptr || *previous != protocol.metadata)
                add_subscription(topics, protocol.metadata);
            previous = &protocol.metadata;
        }
    }
    return topics;
}

TopicNames subscription_of(const Membership& membership, const Member& member) {
    TopicNames topics;
    if (membership.protocol_type != CONSUMER_PROTOCOL_TYPE) return topics;
    for (const Member::Protocol& protocol : member.protocols)
        add_subscription(topics, protocol.metadata);
    return topics;
}

TopicNames subscription_of(const JoinGroupRequest& request) {
    TopicNames topics;
    if (request.protocol_type != CONSUMER_PROTOCOL_TYPE) return topics;
    for (const NamedBytes& protocol : request.protocols)
        add_subscription(topics, protocol.bytes);
    return topics;
}

const Member::Protocol* Member::find_protocol(std::string_view name) const {
    const auto found = std::ranges::find(protocols, name, &Protocol::name);
    return found == protocols.end() ? nullptr : &*found;
}

ByteSpan Member::metadata_for(std::string_view protocol) const {
    const Protocol* found = find_protocol(protocol);
    return found == nullptr ? ByteSpan() : found->metadata;
}

std::size_t Member::size_bytes() const {
    // Its id begins with its client id or instance id.
    std::size_t bytes = MEMBER_MEMORY_BYTES + 2 * client_id.size() + assignment.size() +
                        (instance_id ? 2 * instance_id->size() : 0);
    for (const Protocol& protocol : protocols)
        bytes += PROTOCOL_MEMORY_BYTES + protocol.name.size() + protocol.metadata.size();
    return bytes;
}

void Member::write(Writer& out) const {
    out.nullable_string(instance_id);
    out.string(client_id);
    out.string(host);
    out.i32(static_cast<std::int32_t>(session_timeout.to_ms()));
    out.i32(static_cast<std::int32_t>(rebalance_timeout.to_ms()));
    out.count(protocols.size());
    for (const Member::Protocol& each : protocols) {
        out.string(each.name);
        out.bytes(each.metadata);
    }
    out.bytes(assignment);
}

void Member::read(Reader& in) {
    instance_id = in.nullable_string();
    client_id = in.string();
    host = in.string();
    session_timeout = milliseconds(in.i32());
    rebalance_timeout = milliseconds(in.i32());
    for (std::int32_t left = in.i32(); left > 0 && !in.failed(); --left)
        protocols.push_back({std::string(in.string()), read_owned_bytes(in)});
    assignment = read_owned_bytes(in);
}

ByteVector Membership::encode() const {
    ByteVector bytes;
    Writer out(bytes);
    out.i32(generation);
    out.string(protocol_type);
    out.string(protocol);
    out.string(leader_id);
    out.count(members.size());
    for (const auto& [member_id, member] : members) {
        out.string(member_id);
        member.write(out);
    }
    return bytes;
}

std::optional<Membership> Membership::decode(ByteSpan bytes) {
    Membership membership;
    if (bytes.empty()) return membership;
    Reader in(bytes);
    membership.generation = in.i32();
    membership.protocol_type = in.string();
    membership.protocol = in.string();
    membership.leader_id = in.string();
    for (std::int32_t left = in.i32(); left > 0 && !in.failed(); --left) {
        std::string member_id(in.string());
        membership.members[std::move(member_id)].read(in);
    }
    if (in.failed()) return std::nullopt;
    return membership;
}

}  // namespace mortar::kafka
