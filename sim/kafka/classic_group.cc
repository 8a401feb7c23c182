#include "sim/kafka/classic_group.h"

#include <algorithm>
#include <array>
#include <utility>

namespace mortar::sim::kafka_wire {

std::set<std::string> topics_in(const JoinGroupRequest& request) {
    std::set<std::string> topics;
    if (request.protocol_type != "consumer") return topics;
    for (const NamedBytes& protocol : request.protocols) {
        if (const auto subscription = decode<Subscription>(protocol.bytes))
            topics.insert(subscription->topics.begin(), subscription->topics.end());
    }
    return topics;
}

MonoTime ClassicGroup::Member::expiry() const {
    return waiting != 0 ? NEVER : heard_at + milliseconds(request.session_timeout_ms);
}

std::optional<ByteVector> ClassicGroup::Member::subscription(const std::string& protocol) const {
    for (const NamedBytes& each : request.protocols) {
        if (each.name == protocol) return each.bytes;
    }
    return std::nullopt;
}

void ClassicGroup::join(const JoinGroupRequest& request, const Arrival& arrival) {
    const bool needs_id = request.member.member_id.empty();
    const std::string id = needs_id ? arrival.new_member_id : request.member.member_id;
    if (const Code error = join_error(request); error != NO_ERROR) {
        outbox_.joins[arrival.id] = {error};
        return;
    }
    if (needs_id && !request.member.instance_id && arrival.version >= 4) {
        invited_[id] = arrival.at + milliseconds(request.session_timeout_ms);
        outbox_.joins[arrival.id] = {.code = MEMBER_ID_REQUIRED, .member_id = id};
        return;
    }
    invited_.erase(id);
    auto& members = current_.members;
    if (members.empty()) {
        current_.protocol_type = request.protocol_type;
        current_.leader = id;
    }
    const std::string old_id = needs_id ? holder_of(request.member.instance_id) : "";
    if (!old_id.empty()) {
        refuse_waiting(members[old_id], FENCED_INSTANCE_ID);
        members[id] = members.extract(old_id).mapped();
        if (current_.leader == old_id) current_.leader = id;
    }
    const bool is_new = !members.contains(id);
    Member& member = members[id];
    const bool is_repeated = !needs_id && member.request.protocols == request.protocols;
    const NullableString instance_id = (is_new ? request : member.request).member.instance_id;
    member = {request, arrival.token, member.assignment, arrival.at, member.waiting};
    member.request.member.instance_id = instance_id;

    if (!old_id.empty() && phase_ == Phase::STABLE && elect_protocol() == current_.protocol)
        return resume_instance(old_id, arrival);
    if (is_repeated &&
        (phase_ == Phase::SYNCING || (phase_ == Phase::STABLE && id != current_.leader))) {
        outbox_.joins[arrival.id] = welcome(id);
        return;
    }
    if (is_new && (phase_ == Phase::EMPTY || delay_ends_at_ != NEVER))
        delay_ends_at_ = arrival.at + rules_.initial_delay;
    begin_rebalance(arrival.at);
    refuse_waiting(member, REBALANCE_IN_PROGRESS);
    member.waiting = arrival.id;
    try_to_end_joining(arrival.at);
}

Code ClassicGroup::join_error(const JoinGroupRequest& request) const {
    const std::string& id = request.member.member_id;
    const NullableString& instance_id = request.member.instance_id;
    const auto is_shared = [this](const NamedBytes& protocol) {
        return all_support(protocol.name);
    };
    if (request.protocol_type.empty() || std::ranges::none_of(request.protocols, is_shared) ||
        (!current_.members.empty() && request.protocol_type != current_.protocol_type))
        return INCONSISTENT_GROUP_PROTOCOL;
    if (invited_.contains(id)) return instance_id ? UNKNOWN_MEMBER_ID : NO_ERROR;
    if (!current_.members.contains(id.empty() ? holder_of(instance_id) : id) &&
        current_.members.size() + invited_.size() >= rules_.member_count_max)
        return GROUP_MAX_SIZE_REACHED;
    return id.empty() ? NO_ERROR : identify(id, instance_id);
}

// A restarted leader must not assign again. A version that cannot say so hides from it that it leads.
void ClassicGroup::resume_instance(const std::string& old_id, const Arrival& arrival) {
    stored_ = current_;
    JoinGroupResponse& response = outbox_.joins[arrival.id] = welcome(arrival.new_member_id);
    response.skips_assignment = current_.leader == arrival.new_member_id;
    if (!response.skips_assignment || arrival.version >= 9) return;
    response.leader_id = old_id;
    response.members.clear();
}

void ClassicGroup::sync(const SyncGroupRequest& request, const Arrival& arrival) {
    const MemberClaim& claim = request.claim;
    const bool is_inconsistent =
        identify(claim.member.member_id, claim.member.instance_id) == NO_ERROR &&
        claim.generation == current_.number &&
        (request.protocol_type.value_or(current_.protocol_type) != current_.protocol_type ||
         request.protocol.value_or(current_.protocol) != current_.protocol);
    const Code error = is_inconsistent ? INCONSISTENT_GROUP_PROTOCOL : heartbeat(claim, arrival.at);
    if (error != NO_ERROR) {
        outbox_.syncs[arrival.id] = {error};
        return;
    }
    Member& sender = current_.members[claim.member.member_id];
    if (phase_ == Phase::STABLE) {
        outbox_.syncs[arrival.id] = share_of(sender);
        return;
    }
    refuse_waiting(sender, REBALANCE_IN_PROGRESS);
    sender.waiting = arrival.id;
    if (claim.member.member_id != current_.leader) return;
    for (auto& [id, member] : current_.members) {
        const auto share = std::ranges::find(request.assignments, id, &NamedBytes::name);
        member.assignment = share == request.assignments.end() ? ByteVector() : share->bytes;
        if (member.waiting == 0) continue;
        member.heard_at = arrival.at;
        outbox_.syncs[std::exchange(member.waiting, 0)] = share_of(member);
    }
    enter(Phase::STABLE, arrival.at);
    stored_ = current_;
}

Code ClassicGroup::heartbeat(const MemberClaim& claim, MonoTime now) {
    if (const Code error = identify(claim.member.member_id, claim.member.instance_id);
        error != NO_ERROR)
        return error;
    if (claim.generation != current_.number) return ILLEGAL_GENERATION;
    current_.members[claim.member.member_id].heard_at = now;
    return phase_ == Phase::JOINING ? REBALANCE_IN_PROGRESS : NO_ERROR;
}

Code ClassicGroup::admit_commit(const MemberClaim& claim, MonoTime now) {
    if (phase_ == Phase::EMPTY && claim.generation < 0) return NO_ERROR;
    const Code error = heartbeat(claim, now);
    if (error == REBALANCE_IN_PROGRESS) return NO_ERROR;
    return error == NO_ERROR && phase_ == Phase::SYNCING ? REBALANCE_IN_PROGRESS : error;
}

Code ClassicGroup::leave(const MemberName& name, MonoTime now) {
    if (invited_.erase(name.member_id) > 0) {
        try_to_end_joining(now);
        return NO_ERROR;
    }
    const std::string id = name.member_id.empty() ? holder_of(name.instance_id) : name.member_id;
    if (const Code error = identify(id, name.instance_id); error != NO_ERROR) return error;
    expel_if([leaving = &current_.members[id]](const Member& each) { return &each == leaving; },
             now);
    return NO_ERROR;
}

void ClassicGroup::expel_if(const std::function<bool(const Member&)>& is_unwanted, MonoTime now) {
    if (!remove_if(is_unwanted)) return;
    begin_rebalance(now);
    try_to_end_joining(now);
}

MonoTime ClassicGroup::next_deadline() const {
    MonoTime next = std::min(phase_ends_at_, delay_ends_at_);
    for (const auto& [id, member] : current_.members)
        next = std::min(next, member.expiry());
    for (const auto& [id, expiry] : invited_)
        next = std::min(next, expiry);
    return next;
}

void ClassicGroup::reach_deadline() {
    const MonoTime now = next_deadline();
    const bool is_sync_over = phase_ == Phase::SYNCING && now == phase_ends_at_;
    std::erase_if(invited_, [now](const auto& each) { return each.second == now; });
    expel_if(
        [&](const Member& each) { return is_sync_over ? each.waiting == 0 : each.expiry() == now; },
        now);
    try_to_end_joining(now);
}

NullableString ClassicGroup::member_in_race(Duration margin) const {
    const auto is_near = [margin](MonoTime one, MonoTime other) {
        return one != NEVER && other != NEVER && one < other + margin && other < one + margin;
    };
    for (const auto& [id, member] : current_.members) {
        if (is_near(member.expiry(), phase_ends_at_)) return id;
        // The survivor's rebalance timeout counts for the phase that the first expiry begins.
        for (const auto& [other_id, other] : current_.members) {
            if (member.expiry() != other.expiry() && is_near(member.expiry(), other.expiry()) &&
                member.request.rebalance_timeout_ms != other.request.rebalance_timeout_ms)
                return id;
        }
    }
    for (const auto& [id, expiry] : invited_) {
        if (is_near(expiry, phase_ends_at_)) return id;
    }
    return std::nullopt;
}

void ClassicGroup::reload(MonoTime now) {
    resume_stored(now);
    for (auto& [id, member] : current_.members) {
        member.token = 0;
        member.is_identified = false;
    }
}

void ClassicGroup::learn_token(const std::string& member_id, std::size_t token) {
    const auto member = current_.members.find(member_id);
    if (member != current_.members.end() && !std::exchange(member->second.is_identified, true))
        member->second.token = token;
}

void ClassicGroup::replace(const Generation& next, MonoTime now) {
    for (auto& [id, member] : current_.members)
        refuse_waiting(member, REBALANCE_IN_PROGRESS);
    stored_ = next;
    resume_stored(now);
}

void ClassicGroup::resume_stored(MonoTime now) {
    current_ = stored_.value_or(Generation());
    invited_.clear();
    delay_ends_at_ = NEVER;
    for (auto& [id, member] : current_.members)
        member.heard_at = now;
    enter(current_.members.empty() ? Phase::EMPTY : Phase::STABLE, now);
    if (phase_ == Phase::EMPTY || !current_.leader.empty()) return;
    current_.protocol = elect_protocol();
    enter(Phase::JOINING, now);
}

DescribeGroupsResponse::Group ClassicGroup::describe(const std::string& name) const {
    constexpr std::array STATES = {"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"};
    DescribeGroupsResponse::Group group{name,
                                        {NO_ERROR},
                                        STATES.at(static_cast<std::size_t>(phase_)),
                                        current_.protocol_type,
                                        phase_ == Phase::STABLE ? current_.protocol : ""};
    for (const auto& [id, member] : current_.members)
        group.members.push_back({id,
                                 member.request.member.instance_id,
                                 CLIENT_ID,
                                 {},
                                 member.subscription(group.protocol).value_or(ByteVector()),
                                 member.assignment});
    return group;
}

Code ClassicGroup::identify(const std::string& member_id, const NullableString& instance_id) const {
    if (!instance_id) return current_.members.contains(member_id) ? NO_ERROR : UNKNOWN_MEMBER_ID;
    const std::string holder = holder_of(instance_id);
    if (holder.empty()) return UNKNOWN_MEMBER_ID;
    return holder == member_id ? NO_ERROR : FENCED_INSTANCE_ID;
}

std::string ClassicGroup::holder_of(const NullableString& instance_id) const {
    for (const auto& [id, member] : current_.members) {
        if (instance_id && member.request.member.instance_id == instance_id) return id;
    }
    return {};
}

bool ClassicGroup::all_support(const std::string& protocol) const {
    return std::ranges::all_of(current_.members, [&](const auto& each) {
        return each.second.subscription(protocol).has_value();
    });
}

std::string ClassicGroup::elect_protocol() const {
    std::multiset<std::string> votes;
    for (const auto& [id, member] : current_.members) {
        for (const NamedBytes& protocol : member.request.protocols) {
            if (!all_support(protocol.name)) continue;
            votes.insert(protocol.name);
            break;
        }
    }
    std::string winner;
    for (const std::string& protocol : votes) {
        if (votes.count(protocol) > votes.count(winner)) winner = protocol;
    }
    return winner;
}

JoinGroupResponse ClassicGroup::welcome(const std::string& member_id) const {
    JoinGroupResponse response{NO_ERROR,        member_id, current_.number,       current_.protocol,
                               current_.leader, {},        current_.protocol_type};
    if (member_id != current_.leader) return response;
    for (const auto& [id, member] : current_.members)
        response.members.push_back({id, member.request.member.instance_id,
                                    member.subscription(current_.protocol).value_or(ByteVector())});
    return response;
}

SyncGroupResponse ClassicGroup::share_of(const Member& member) const {
    return {.assignment = member.assignment,
            .protocol_type = current_.protocol_type,
            .protocol = current_.protocol};
}

void ClassicGroup::refuse_waiting(Member& member, Code error) {
    const RequestId id = std::exchange(member.waiting, 0);
    if (id != 0 && phase_ == Phase::JOINING) outbox_.joins[id] = {error};
    if (id != 0 && phase_ == Phase::SYNCING) outbox_.syncs[id] = {error};
}

bool ClassicGroup::remove_if(const std::function<bool(const Member&)>& is_gone) {
    std::vector<std::string> gone;
    for (const auto& [id, member] : current_.members) {
        if (is_gone(member)) gone.push_back(id);
    }
    for (const std::string& id : gone)
        refuse_waiting(current_.members.extract(id).mapped(), UNKNOWN_MEMBER_ID);
    return !gone.empty();
}

void ClassicGroup::enter(Phase phase, MonoTime now) {
    std::int32_t timeout_ms = 1'000;
    for (const auto& [id, member] : current_.members)
        timeout_ms = std::max(timeout_ms, member.request.rebalance_timeout_ms);
    phase_ = phase;
    phase_ends_at_ =
        phase == Phase::JOINING || phase == Phase::SYNCING ? now + milliseconds(timeout_ms) : NEVER;
}

void ClassicGroup::begin_rebalance(MonoTime now) {
    if (phase_ == Phase::JOINING) return;
    for (auto& [id, member] : current_.members) {
        if (member.waiting != 0) member.heard_at = now;
        refuse_waiting(member, REBALANCE_IN_PROGRESS);
    }
    enter(Phase::JOINING, now);
}

void ClassicGroup::try_to_end_joining(MonoTime now) {
    if (phase_ != Phase::JOINING) return;
    auto& members = current_.members;
    if (members.empty() || now >= std::min(delay_ends_at_, phase_ends_at_)) delay_ends_at_ = NEVER;
    std::set<std::string> joined;
    for (const auto& [id, member] : members) {
        if (member.waiting != 0) joined.insert(id);
    }
    const bool expects_more =
        delay_ends_at_ != NEVER || !invited_.empty() || joined.size() < members.size();
    if (expects_more && now < phase_ends_at_) return;
    remove_if(
        [](const Member& each) { return each.waiting == 0 && !each.request.member.instance_id; });
    if (joined.empty() && !members.empty()) return enter(Phase::JOINING, now);
    ++current_.number;
    current_.protocol = elect_protocol();
    if (members.empty()) {
        stored_ = current_;
        return enter(Phase::EMPTY, now);
    }
    if (!joined.contains(current_.leader)) current_.leader = *joined.begin();
    for (const std::string& id : joined) {
        members[id].heard_at = now;
        outbox_.joins[std::exchange(members[id].waiting, 0)] = welcome(id);
    }
    enter(Phase::SYNCING, now);
}

}  // namespace mortar::sim::kafka_wire
