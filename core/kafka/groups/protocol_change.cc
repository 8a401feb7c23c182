#include "core/kafka/groups/protocol_change.h"

#include "core/kafka/protocol/consumer_payload.h"

namespace mortar::kafka {
namespace {

Error not_convertible(std::string_view cause) {
    return make_error(
        ErrorCode::INVALID_ARGUMENT,
        "the classic group cannot change its protocol while it has members: " + std::string(cause));
}

// Returns what the member said that it owned when it last joined.
Result<PartitionSet> convert_member(const Member& classic, ModernMember& member,
                                    const Catalog& catalog) {
    const std::optional<ClassicAssignment> assignment = parse_assignment(classic.assignment);
    const std::optional<ClassicSubscription> subscription =
        classic.protocols.empty() ? std::nullopt
                                  : parse_subscription(classic.protocols.front().metadata);
    if (!assignment || !subscription)
        return not_convertible("a subscription or an assignment is malformed");
    if (assignment->has_user_data) return not_convertible("its assignor sends data of its own");
    static_cast<Member&>(member) = classic;
    member.assignment = ByteVector();
    member.joining.reset();
    member.syncing.reset();
    member.rack = subscription->rack;
    member.subscription.names = {subscription->topics.begin(), subscription->topics.end()};
    member.target = to_partition_set(assignment->topics, catalog);
    return to_partition_set(subscription->owned, catalog);
}

}  // namespace

Result<ModernMembership> to_modern(const Membership& classic, const Catalog& catalog) {
    if (classic.members.empty()) return ModernMembership();
    if (classic.protocol_type != CONSUMER_PROTOCOL_TYPE)
        return not_convertible("they are not consumers");
    ModernMembership modern{classic.generation, classic.generation};
    PartitionSet assigned;
    std::map<PartitionKey, ModernMember*> claimed;
    for (const auto& [member_id, old] : classic.members) {
        ModernMember& member = modern.members[member_id];
        const PartitionSet owned = MORTAR_TRY(convert_member(old, member, catalog));
        member.member_epoch = classic.generation;
        for (const PartitionKey key : owned)
            claimed.emplace(key, &member);
        for (const PartitionKey key : member.target) {
            member.grants[key] = {classic.generation};
            assigned.insert(key);
        }
    }
    // Between the two rounds of a cooperative rebalance, a partition that is assigned to nobody may still be in use.
    for (const auto& [key, member] : claimed) {
        if (!assigned.contains(key)) member->grants[key] = {classic.generation, true};
    }
    if (!modern.is_exclusive()) return not_convertible("two of them share a partition");
    return modern;
}

std::optional<Membership> to_classic(const ModernMembership& modern, const Catalog& catalog) {
    if (modern.members.empty()) return std::nullopt;
    Membership classic;
    classic.generation = modern.members.begin()->second.member_epoch;
    classic.protocol_type = CONSUMER_PROTOCOL_TYPE;
    for (const auto& [member_id, member] : modern.members) {
        if (!member.is_classic() || member.member_epoch != classic.generation) return std::nullopt;
    }
    for (const auto& [member_id, member] : modern.members) {
        Member& converted = classic.members[member_id] = static_cast<const Member&>(member);
        converted.assignment = encode_assignment(to_topic_list(member.owned(), catalog),
                                                 member.protocols.front().metadata);
    }
    return classic;
}

}  // namespace mortar::kafka
