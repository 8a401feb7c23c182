// How a ModernGroup serves classic members while an application changes its protocol. A member's generation is its member
// epoch, and none of them leads. JoinGroup reports what it owns, SyncGroup tells its assignment, and Heartbeat asks it to join again.
#include "core/kafka/groups/modern_group.h"
#include "core/kafka/protocol/consumer_payload.h"

namespace mortar::kafka {

JoinGroupResponse ModernGroup::join(const JoinGroupRequest& request, const Arrival& arrival) {
    const std::string given_id(request.member.member_id);
    if (const Code refusal = check_classic_joiner(request); refusal != Code::NONE)
        return {refusal, given_id};
    const std::optional<ClassicSubscription> subscription =
        parse_subscription(request.protocols.front().bytes);
    if (!subscription) return {Code::INCONSISTENT_GROUP_PROTOCOL, given_id};

    Candidate candidate = candidate_for(request.member, arrival.sender);
    update_member(candidate.member, request, arrival.sender, arrival.now);
    candidate.member.subscription = {{subscription->topics.begin(), subscription->topics.end()},
                                     {}};
    candidate.member.rack = subscription->rack;
    candidate.member.assignor = Assignor::ANY;
    if (const Status refusal = check_room(candidate, arrival); !refusal.ok())
        return {refusal.code, given_id};
    if (given_id.empty() && !request.member.instance_id && arrival.sender.takes_id_first)
        return {Code::MEMBER_ID_REQUIRED, candidate.member_id};

    JoinGroupResponse response{Code::NONE, candidate.member_id};
    const PartitionSet reported =
        given_id.empty() ? PartitionSet() : to_partition_set(subscription->owned, catalog_);
    ModernMember& member = admit(std::move(candidate), reported, JOIN_EPOCH, arrival.now);
    member.must_act_by = arrival.now + member.rebalance_timeout;
    response.generation = member.member_epoch;
    response.protocol_type = CONSUMER_PROTOCOL_TYPE;
    response.protocol = member.protocols.front().name;
    return response;
}

// The classic members must share a protocol, in case the group changes back.
Code ModernGroup::check_classic_joiner(const JoinGroupRequest& request) const {
    const auto is_shared = [this](const NamedBytes& protocol) {
        return std::ranges::all_of(membership_.members, [&protocol](const auto& each) {
            return !each.second.is_classic() || each.second.find_protocol(protocol.name) != nullptr;
        });
    };
    if (request.protocol_type != CONSUMER_PROTOCOL_TYPE ||
        request.protocols.size() > MEMBER_PROTOCOL_COUNT_MAX ||
        std::ranges::none_of(request.protocols, is_shared))
        return Code::INCONSISTENT_GROUP_PROTOCOL;
    const MemberName& name = request.member;
    const ModernMember* member = find_member(name.member_id);
    if (member != nullptr && !member->is_classic()) return Code::UNKNOWN_MEMBER_ID;
    return name.instance_id && !name.member_id.empty() ? check_name(name) : Code::NONE;
}

SyncGroupResponse ModernGroup::sync(const SyncGroupRequest& request, MonoTime now) {
    if (const Code refusal = check_classic_claim(request.claim); refusal != Code::NONE)
        return {refusal};
    ModernMember& member = membership_.members.find(request.claim.member.member_id)->second;
    const Member::Protocol* protocol =
        member.find_protocol(request.protocol.value_or(member.protocols.front().name));
    if (protocol == nullptr ||
        request.protocol_type.value_or(CONSUMER_PROTOCOL_TYPE) != CONSUMER_PROTOCOL_TYPE)
        return {Code::INCONSISTENT_GROUP_PROTOCOL};
    if (member.member_epoch != membership_.assignment_epoch && !member.is_revoking())
        return {Code::REBALANCE_IN_PROGRESS};
    member.heard_at = now;
    member.must_act_by = NEVER;
    // A user can subscribe to any name, and must not learn from this whether the topic exists.
    PartitionSet shown = member.assigned();
    std::erase_if(shown, [&](PartitionKey key) {
        const Topic* topic = catalog_.find_topic(key.topic_id);
        return topic != nullptr && member.permissions != nullptr &&
               !member.permissions->allows(Right::SEE, ResourceKind::TOPIC, topic->name);
    });
    return {Code::NONE, encode_assignment(to_topic_list(shown, catalog_), protocol->metadata),
            std::string(CONSUMER_PROTOCOL_TYPE), protocol->name};
}

Code ModernGroup::heartbeat(const MemberClaim& claim, MonoTime now) {
    if (const Code refusal = check_classic_claim(claim); refusal != Code::NONE) return refusal;
    ModernMember& member = membership_.members.find(claim.member.member_id)->second;
    member.heard_at = now;
    if (!must_rejoin(member)) return Code::NONE;
    member.must_act_by = std::min(member.must_act_by, now + member.rebalance_timeout);
    return Code::REBALANCE_IN_PROGRESS;
}

// Joining interrupts an eager member, so it waits until all that it lacks is free.
bool ModernGroup::must_rejoin(const ModernMember& member) const {
    if (member.member_epoch != membership_.group_epoch || member.is_revoking()) return true;
    return member.grants.size() < member.target.size() &&
           std::ranges::all_of(member.target, [&](PartitionKey key) {
               return member.grants.contains(key) || !granted_.contains(key);
           });
}

Code ModernGroup::check_classic_claim(const MemberClaim& claim) const {
    if (const Code known = check_name(claim.member); known != Code::NONE) return known;
    const ModernMember& member = membership_.members.find(claim.member.member_id)->second;
    if (!member.is_classic()) return Code::UNKNOWN_MEMBER_ID;
    return claim.generation == member.member_epoch ? Code::NONE : Code::ILLEGAL_GENERATION;
}

}  // namespace mortar::kafka
