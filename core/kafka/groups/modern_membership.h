// The members of a modern group, and how they are stored (docs/file-formats.md). Everything that a member was told is stored,
// so a new leader continues each handover where it stood.
#pragma once

#include "core/kafka/groups/assignors.h"
#include "core/kafka/groups/membership.h"
#include "core/kafka/groups/topic_pattern.h"
#include "core/kafka/store/group_table.h"

namespace mortar::kafka {

struct Subscription {
    std::set<std::string> names;  // Kafka names, which need not exist or be valid
    TopicPattern pattern;

    TopicNames native_names() const;
    bool operator==(const Subscription&) const = default;
};

// Only a classic member has `protocols`, and none has an `assignment`.
struct ModernMember : Member {
    struct Grant {
        std::int32_t since_epoch = 0;
        bool is_revoked = false;  // the member has been asked to give it up
    };
    std::optional<std::string> rack;
    Subscription subscription;
    Assignor assignor = Assignor::ANY;
    std::int32_t member_epoch = JOIN_EPOCH;
    std::int32_t previous_epoch = JOIN_EPOCH;  // which it still has if a response was lost
    std::map<PartitionKey, Grant> grants;
    PartitionSet target;

    // Not stored.
    MonoTime must_act_by = NEVER;  // to give up partitions; for a classic member, to join or sync
    bool knows_assignment = false;

    bool is_classic() const { return !protocols.empty(); }
    bool is_revoking() const;
    PartitionSet owned() const;
    // Without the revoked ones.
    PartitionSet assigned() const;
    ByteVector encode() const;
};

struct ModernMembership {
    using Members = std::map<std::string, ModernMember, std::less<>>;

    std::int32_t group_epoch = 1;       // rises whenever the targets must be computed again
    std::int32_t assignment_epoch = 1;  // the group epoch for which they were computed
    Members members = {};

    // No partition has two owners, and no instance id two members.
    bool is_exclusive() const;
    MemberUpdate changes_from(const MemberUpdate::Members& stored) const;
    static std::optional<ModernMembership> decode(const MemberUpdate& stored);
};

}  // namespace mortar::kafka
