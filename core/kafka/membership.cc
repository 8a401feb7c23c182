#include "core/kafka/membership.h"

#include <algorithm>

namespace mortar::kafka {
namespace {

constexpr std::size_t MEMBER_MEMORY_BYTES = 512;
constexpr std::size_t PROTOCOL_MEMORY_BYTES = 64;

ByteVector read_owned_bytes(Reader& in) {
    const ByteSpan bytes = in.bytes();
    return {bytes.begin(), bytes.end()};
}

Member read_stored_member(Reader& in) {
    Member member;
    member.instance_id = in.nullable_string();
    member.client_id = in.string();
    member.host = in.string();
    member.session_timeout = milliseconds(in.i32());
    member.rebalance_timeout = milliseconds(in.i32());
    for (std::int32_t left = in.i32(); left > 0 && !in.failed(); --left)
        member.protocols.push_back({std::string(in.string()), read_owned_bytes(in)});
    member.assignment = read_owned_bytes(in);
    return member;
}

}  // namespace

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
        out.nullable_string(member.instance_id);
        out.string(member.client_id);
        out.string(member.host);
        out.i32(static_cast<std::int32_t>(member.session_timeout.to_ms()));
        out.i32(static_cast<std::int32_t>(member.rebalance_timeout.to_ms()));
        out.count(member.protocols.size());
        for (const Member::Protocol& each : member.protocols) {
            out.string(each.name);
            out.bytes(each.metadata);
        }
        out.bytes(member.assignment);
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
        membership.members.emplace(std::move(member_id), read_stored_member(in));
    }
    if (in.failed()) return std::nullopt;
    return membership;
}

}  // namespace mortar::kafka
