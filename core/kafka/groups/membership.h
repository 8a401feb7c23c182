// The members of a Kafka group, and how they are stored so that a failover needs no rebalance.
#pragma once

#include <map>
#include <set>
#include <string>

#include "core/base/permissions.h"
#include "core/env/clock.h"
#include "core/kafka/protocol/messages/groups.h"
#include "core/kafka/store/ticket.h"

namespace mortar::kafka {

inline constexpr std::string_view CONSUMER_PROTOCOL_TYPE = "consumer";

using TopicNames = std::set<std::string>;  // native names; the topics need not exist

struct Member {
    struct Protocol {
        std::string name;
        ByteVector metadata;
        bool operator==(const Protocol&) const = default;
    };
    std::optional<std::string> instance_id;
    std::string client_id;
    std::string host;
    Duration session_timeout;
    Duration rebalance_timeout;
    std::vector<Protocol> protocols;  // in order of preference
    ByteVector assignment;

    // Not stored. A member with a waiting request does not expire.
    MonoTime heard_at;
    bool is_identified = false;  // not if it joined another leader, until its next request
    std::shared_ptr<const Permissions> permissions;  // null: all, or it is not identified
    std::optional<Ticket<JoinGroupResponse>> joining;
    std::optional<Ticket<SyncGroupResponse>> syncing;

    void identify(std::shared_ptr<const Permissions> of_client) {
        permissions = std::move(of_client);
        is_identified = true;
    }
    const Protocol* find_protocol(std::string_view name) const;
    ByteSpan metadata_for(std::string_view protocol) const;
    // About the memory that it takes.
    std::size_t size_bytes() const;
    void write(Writer& out) const;
    void read(Reader& in);
};

struct Membership {
    std::int32_t generation = 0;
    std::string protocol_type;
    std::string protocol;
    std::string leader_id;  // members without one must rebalance
    std::map<std::string, Member, std::less<>> members;

    ByteVector encode() const;
    // Empty bytes are a group that never had members.
    static std::optional<Membership> decode(ByteSpan bytes);
};

TopicNames subscription_of(const JoinGroupRequest& request);
TopicNames subscription_of(const Membership& membership, const Member& member);
TopicNames subscriptions_of(const Membership& membership);

}  // namespace mortar::kafka
