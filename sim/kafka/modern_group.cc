#include "sim/kafka/modern_group.h"

#include <algorithm>
#include <utility>

namespace mortar::sim::kafka_wire {

namespace {

Subscription first_subscription(const JoinGroupRequest& request) {
    return decode<Subscription>(request.protocols.at(0).bytes).value_or(Subscription());
}

bool offers_protocol(const JoinGroupRequest& request, const std::string& protocol) {
    return std::ranges::count(request.protocols, protocol, &NamedBytes::name) > 0;
}

}  // namespace

Names ModernGroup::Interest::topics() const {
    Names all = names;
    all.insert(matches.begin(), matches.end());
    return all;
}

Partitions ModernGroup::Member::owned() const {
    Partitions all = assigned;
    all.insert(revoked.begin(), revoked.end());
    return all;
}

// --- changes of the protocol

bool ModernGroup::take_over(const ClassicGroup::Generation& classic, MonoTime now) {
    if (classic.members.empty()) return true;
    if (classic.protocol_type != "consumer") return false;
    was_classic_ = true;
    epoch_ = target_epoch_ = classic.number;
    for (const auto& [id, old] : classic.members) {
        const auto share =
            old.assignment.empty() ? Assignment() : decode<Assignment>(old.assignment);
        if (!share || !share->user_data.empty()) return false;
        const Partitions partitions = existing(share->topics);
        if (!std::ranges::all_of(partitions, std::bind_front(&ModernGroup::is_free, this)))
            return false;
        Member& member = members_[id];
        member.classic = old.request;
        member.instance_id = old.request.member.instance_id;
        member.interest = {topics_in(old.request)};
        member.token = old.token;
        if (old.is_identified) member.admitted_as = old.token;
        member.epoch = epoch_;
        member.assigned = member.target = partitions;
        member.rebalance_timeout = milliseconds(old.request.rebalance_timeout_ms);
        member.heard_at = now;
    }
    for (auto& [id, member] : members_) {
        for (const TopicPartition& each :
             existing(first_subscription(classic.members.at(id).request).owned)) {
            if (is_free(each)) member.revoked.insert(each);
        }
        if (!member.revoked.empty()) member.overdue_at = now + member.rebalance_timeout;
        for (const TopicPartition& each : member.owned())
            member.granted_in[each] = epoch_;
    }
    return true;
}

std::optional<ClassicGroup::Generation> ModernGroup::hand_back() const {
    ClassicGroup::Generation classic;
    classic.protocol_type = "consumer";
    std::set<std::int32_t> epochs;
    for (const auto& [id, member] : members_) {
        if (!member.classic) return std::nullopt;
        epochs.insert(classic.number = member.epoch);
        classic.members[id] = {
            *member.classic, member.token, classic_assignment(*member.classic, member.owned()), {}};
        classic.members[id].request.member.instance_id = member.instance_id;
        classic.members[id].is_identified = member.admitted_as.has_value();
    }
    return epochs.size() == 1 ? std::optional(classic) : std::nullopt;
}

// --- requests

ConsumerGroupHeartbeatResponse ModernGroup::beat(const ConsumerGroupHeartbeatRequest& request,
                                                 const Interest& interest, const Arrival& arrival) {
    if (const Code error = beat_error(request); error != NO_ERROR) return {{error}};
    const std::string id =
        request.member.member_id.empty() ? arrival.new_member_id : request.member.member_id;
    const std::int32_t claimed = request.member_epoch;
    if (claimed == LEAVE_EPOCH) leave({id});
    if (claimed == AWAY_EPOCH) {
        Member& member = members_.at(id);
        member.epoch = member.previous_epoch = claimed;
        member.revoked.clear();
        member.overdue_at = NEVER;
        for (auto& [partition, epoch] : member.granted_in)
            epoch = 0;
    }
    if (claimed < 0) return {{NO_ERROR}, id, claimed};

    const bool joins = claimed == JOIN_EPOCH;
    const NullableString vote =
        joins || request.assignor ? request.assignor : members_.at(id).assignor;
    Member& member = seat(claim_in(request), interest, vote, arrival);
    member.classic.reset();
    if (joins) member.admitted_as = arrival.token;
    if (joins || request.rack) member.rack = request.rack;
    if (request.rebalance_timeout_ms != -1)
        member.rebalance_timeout = milliseconds(request.rebalance_timeout_ms);
    const bool is_full =
        request.rebalance_timeout_ms != -1 && request.owned && (request.topics || request.pattern);
    if (is_full || claimed != member.epoch) member.told.reset();
    advance(member, request.owned ? std::optional(existing(*request.owned)) : std::nullopt, claimed,
            arrival.at);
    const Duration interval = std::min(rules_.heartbeat_interval, rules_.session_timeout / 3);
    ConsumerGroupHeartbeatResponse response{
        {NO_ERROR}, id, member.epoch, static_cast<std::int32_t>(interval.to_ms())};
    if (std::exchange(member.told, member.assigned) != member.assigned)
        response.assignment = {listed(member.assigned)};
    return response;
}

Code ModernGroup::beat_error(const ConsumerGroupHeartbeatRequest& request) const {
    const std::int32_t claimed = request.member_epoch;
    const auto& [id, instance_id] = request.member;
    if (members_.contains(id) && members_.at(id).classic) return UNKNOWN_MEMBER_ID;
    if (claimed == JOIN_EPOCH) {
        if (members_.contains(id))
            return members_.at(id).instance_id == instance_id ? NO_ERROR : FENCED_INSTANCE_ID;
        const auto holder = members_.find(holder_of(instance_id));
        if (holder != members_.end() && !holder->second.classic && holder->second.epoch >= 0)
            return UNRELEASED_INSTANCE_ID;
        return has_room_for(claim_in(request)) ? NO_ERROR : GROUP_MAX_SIZE_REACHED;
    }
    if (const Code error = identify(id, instance_id); error != NO_ERROR || claimed < 0)
        return error;
    const Member& member = members_.at(id);
    const bool is_retry = claimed == member.previous_epoch && request.owned &&
                          std::ranges::includes(member.owned(), existing(*request.owned));
    return claimed == member.epoch || is_retry ? NO_ERROR : FENCED_MEMBER_EPOCH;
}

JoinGroupResponse ModernGroup::join(const JoinGroupRequest& request, const Arrival& arrival) {
    if (const Code error = join_error(request); error != NO_ERROR) return {error};
    const bool needs_id = request.member.member_id.empty();
    const std::string id = needs_id ? arrival.new_member_id : request.member.member_id;
    if (needs_id && !request.member.instance_id && arrival.version >= 4)
        return {.code = MEMBER_ID_REQUIRED, .member_id = id};
    Member& member = seat(claim_in(request), {topics_in(request)}, std::nullopt, arrival);
    member.classic = request;
    member.admitted_as = arrival.token;
    member.rack.reset();
    member.rebalance_timeout = milliseconds(request.rebalance_timeout_ms);
    advance(member, needs_id ? Partitions() : existing(first_subscription(request).owned), 0,
            arrival.at);
    member.overdue_at = arrival.at + member.rebalance_timeout;
    return {NO_ERROR, id, member.epoch, request.protocols.front().name, "", {}, "consumer"};
}

Code ModernGroup::join_error(const JoinGroupRequest& request) const {
    std::vector<NamedBytes> shared = request.protocols;
    for (const auto& each : members_) {
        if (const auto& classic = each.second.classic)
            std::erase_if(shared, [&](const NamedBytes& protocol) {
                return !offers_protocol(*classic, protocol.name);
            });
    }
    if (request.protocol_type != "consumer" || shared.empty()) return INCONSISTENT_GROUP_PROTOCOL;
    const std::string& id = request.member.member_id;
    if (members_.contains(id) && !members_.at(id).classic) return UNKNOWN_MEMBER_ID;
    if (!id.empty() && request.member.instance_id) return identify(id, request.member.instance_id);
    return has_room_for(claim_in(request)) ? NO_ERROR : GROUP_MAX_SIZE_REACHED;
}

SyncGroupResponse ModernGroup::sync(const SyncGroupRequest& request, MonoTime now,
                                    const MaySee& may_see) {
    if (const Code error = classic_error(request.claim); error != NO_ERROR) return {error};
    Member& member = members_.at(request.claim.member.member_id);
    const JoinGroupRequest joined = member.classic.value_or(JoinGroupRequest());
    const std::string protocol = request.protocol.value_or(joined.protocols.at(0).name);
    if (request.protocol_type.value_or("consumer") != "consumer" ||
        !offers_protocol(joined, protocol))
        return {INCONSISTENT_GROUP_PROTOCOL};
    if (member.epoch < target_epoch_ && member.revoked.empty()) return {REBALANCE_IN_PROGRESS};
    member.heard_at = now;
    member.overdue_at = NEVER;
    Partitions shown = member.assigned;
    std::erase_if(shown, [&](const TopicPartition& partition) {
        return !may_see(member.admitted_as.value_or(0), partition.first);
    });
    return {.assignment = classic_assignment(joined, shown),
            .protocol_type = "consumer",
            .protocol = protocol};
}

Code ModernGroup::heartbeat(const MemberClaim& claim, MonoTime now) {
    if (const Code error = classic_error(claim); error != NO_ERROR) return error;
    Member& member = members_.at(claim.member.member_id);
    member.heard_at = now;
    const auto free_count =
        std::ranges::count_if(member.target, std::bind_front(&ModernGroup::is_free, this));
    const bool can_complete =
        free_count > 0 && std::ssize(member.assigned) + free_count == std::ssize(member.target);
    if (member.epoch == epoch_ && !can_complete) return NO_ERROR;
    if (member.overdue_at == NEVER) member.overdue_at = now + member.rebalance_timeout;
    return REBALANCE_IN_PROGRESS;
}

Code ModernGroup::classic_error(const MemberClaim& claim) const {
    if (const Code error = identify(claim.member.member_id, claim.member.instance_id);
        error != NO_ERROR)
        return error;
    const Member& member = members_.at(claim.member.member_id);
    if (!member.classic) return UNKNOWN_MEMBER_ID;
    return member.epoch == claim.generation ? NO_ERROR : ILLEGAL_GENERATION;
}

Code ModernGroup::leave(const MemberName& name) {
    const std::string id = name.member_id.empty() ? holder_of(name.instance_id) : name.member_id;
    if (const Code error = identify(id, name.instance_id); error != NO_ERROR) return error;
    members_.erase(id);
    ++epoch_;
    if (members_.empty()) target_epoch_ = epoch_;
    return NO_ERROR;
}

Code ModernGroup::commit_error(const MemberClaim& claim, int version,
                               const Partitions& partitions) const {
    if (!members_.contains(claim.member.member_id))
        return members_.empty() && claim.generation < 0 ? NO_ERROR : UNKNOWN_MEMBER_ID;
    const Member& member = members_.at(claim.member.member_id);
    if (!member.classic && version < 9) return UNSUPPORTED_VERSION;
    std::int32_t oldest = 0;
    for (const TopicPartition& each : partitions)
        oldest = std::max(
            oldest, member.owned().contains(each) ? member.granted_in.at(each) : member.epoch);
    if (claim.generation >= oldest && claim.generation <= member.epoch) return NO_ERROR;
    return member.classic ? ILLEGAL_GENERATION : STALE_MEMBER_EPOCH;
}

Code ModernGroup::fetch_error(const OffsetFetchRequest::Group& asked) const {
    const std::string id = asked.member_id.value_or("");
    if (!members_.contains(id))
        return id.empty() && asked.member_epoch < 0 ? NO_ERROR : UNKNOWN_MEMBER_ID;
    if (members_.at(id).epoch == asked.member_epoch) return NO_ERROR;
    return members_.at(id).classic ? ILLEGAL_GENERATION : STALE_MEMBER_EPOCH;
}

// --- assignment

ModernGroup::Member& ModernGroup::seat(const MemberClaim& claim, const Interest& interest,
                                       const NullableString& vote, const Arrival& arrival) {
    const std::string id =
        claim.member.member_id.empty() ? arrival.new_member_id : claim.member.member_id;
    const std::string assignor_before = assignor();
    if (const std::string holder = holder_of(claim.member.instance_id);
        !holder.empty() && holder != id)
        members_[id] = members_.extract(holder).mapped();
    const bool is_new = !members_.contains(id);
    Member& member = members_[id];
    if (is_new) member.instance_id = claim.member.instance_id;
    member.assignor = vote;
    member.token = arrival.token;
    member.heard_at = arrival.at;
    const bool has_new_interest = std::exchange(member.interest, interest) != interest;
    if (has_new_interest) member.admitted_as = arrival.token;
    update_targets(std::exchange(was_classic_, false) || is_new || has_new_interest ||
                   assignor() != assignor_before);
    return member;
}

void ModernGroup::update_targets(bool has_changed) {
    std::map<std::string, Member*> ordered;
    for (auto& [id, member] : members_)
        ordered[member.instance_id ? "0" + *member.instance_id : "1" + id] = &member;
    Takers takers;
    Partitions wanted;
    Partitions covered;
    std::vector<Partitions> targets;
    for (const auto& [rank, member] : ordered) {
        for (const std::string& topic : member->interest.topics()) {
            for (std::int32_t index = 0; index < partition_count_(topic); ++index) {
                takers[{topic, index}].push_back(targets.size());
                wanted.emplace(topic, index);
            }
        }
        covered.insert(member->target.begin(), member->target.end());
        targets.push_back(member->target);
    }
    if (has_changed || (epoch_ == target_epoch_ && covered != wanted)) ++epoch_;
    if (std::exchange(target_epoch_, epoch_) == epoch_) return;
    targets = assignor() == "range" ? range_targets(takers, targets.size())
                                    : uniform_targets(takers, targets);
    auto target = targets.begin();
    for (const auto& [rank, member] : ordered)
        member->target = *target++;
}

void ModernGroup::advance(Member& member, const std::optional<Partitions>& reported,
                          std::int32_t claimed_epoch, MonoTime now) {
    const auto is_kept = [&](const TopicPartition& each) {
        return !reported || reported->contains(each);
    };
    if (std::ranges::any_of(member.revoked, is_kept)) return;
    member.revoked.clear();
    for (const TopicPartition& each : std::exchange(member.assigned, {}))
        (member.target.contains(each) ? member.assigned : member.revoked).insert(each);
    member.overdue_at = now + member.rebalance_timeout;
    if (std::ranges::any_of(member.revoked, is_kept)) return;
    member.revoked.clear();
    member.overdue_at = NEVER;
    if (std::exchange(member.epoch, epoch_) != epoch_) member.previous_epoch = claimed_epoch;
    for (const TopicPartition& each : member.target) {
        if (!is_free(each)) continue;
        member.assigned.insert(each);
        member.granted_in[each] = epoch_;
    }
}

void ModernGroup::on_topic_deleted(const std::string& topic, const std::string& tombstone) {
    const auto bury = [&](Partitions& partitions) {
        for (const auto& [name, index] : std::exchange(partitions, {}))
            partitions.emplace(name == topic ? tombstone : name, index);
    };
    for (auto& [id, member] : members_) {
        for (Partitions* partitions : {&member.assigned, &member.revoked, &member.target})
            bury(*partitions);
        if (member.told) bury(*member.told);
    }
}

// --- time

MonoTime ModernGroup::deadline_of(const Member& member) const {
    const Duration session =
        member.classic ? milliseconds(member.classic->session_timeout_ms) : rules_.session_timeout;
    return std::min(member.heard_at + session, member.overdue_at);
}

MonoTime ModernGroup::next_deadline() const {
    MonoTime next = NEVER;
    for (const auto& [id, member] : members_)
        next = std::min(next, deadline_of(member));
    return next;
}

void ModernGroup::reach_deadline() {
    Names late;
    for (const auto& [id, member] : members_) {
        if (deadline_of(member) == next_deadline()) late.insert(id);
    }
    for (const std::string& id : late)
        leave({id});
}

NullableString ModernGroup::member_in_race(Duration margin) const {
    for (const auto& [id, member] : members_) {
        for (const auto& [other_id, other] : members_) {
            if (member.classic && id != other_id &&
                deadline_of(member) < deadline_of(other) + margin &&
                deadline_of(other) < deadline_of(member) + margin)
                return id;
        }
    }
    return std::nullopt;
}

void ModernGroup::reload(MonoTime now) {
    for (auto& [id, member] : members_) {
        member.heard_at = now;
        member.overdue_at = member.revoked.empty() ? NEVER : now + member.rebalance_timeout;
        member.told.reset();
        if (member.classic) member.token = 0;
        member.admitted_as.reset();
    }
}

void ModernGroup::learn_token(const std::string& member_id, std::size_t token) {
    const auto found = members_.find(member_id);
    if (found == members_.end() || found->second.admitted_as) return;
    found->second.admitted_as = token;
    if (found->second.classic) found->second.token = token;
}

// --- queries

Names ModernGroup::subscriptions() const {
    Names names;
    for (const auto& [id, member] : members_)
        names.merge(member.interest.topics());
    return names;
}

std::string ModernGroup::state() const {
    if (members_.empty()) return "Empty";
    if (target_epoch_ < epoch_) return "Assigning";
    for (const auto& [id, member] : members_) {
        if (member.epoch != epoch_ || member.assigned != member.target) return "Reconciling";
    }
    return "Stable";
}

ConsumerGroupDescribeResponse::Group ModernGroup::describe(const std::string& name) const {
    using enum ConsumerGroupDescribeResponse::MemberType;
    ConsumerGroupDescribeResponse::Group group{name,   {NO_ERROR},    state(),
                                               epoch_, target_epoch_, assignor()};
    for (const auto& [id, member] : members_)
        group.members.push_back({id,
                                 member.instance_id,
                                 member.rack,
                                 member.epoch,
                                 CLIENT_ID,
                                 {},
                                 {member.interest.names.begin(), member.interest.names.end()},
                                 member.interest.pattern,
                                 {listed(member.owned())},
                                 {listed(member.target)},
                                 member.classic ? CLASSIC : CONSUMER});
    return group;
}

Topics<std::int32_t> ModernGroup::listed(const Partitions& partitions) const {
    Topics<std::int32_t> topics;
    for (const auto& [name, index] : partitions) {
        if (partition_count_(name) > 0) add_partition(topics, name, index);
    }
    return topics;
}

Partitions ModernGroup::existing(const Topics<std::int32_t>& topics) const {
    Partitions partitions;
    for (const auto& [name, indexes, topic_id] : topics) {
        for (const std::int32_t index : indexes) {
            if (index >= 0 && index < partition_count_(name)) partitions.emplace(name, index);
        }
    }
    return partitions;
}

ByteVector ModernGroup::classic_assignment(const JoinGroupRequest& joined,
                                           const Partitions& partitions) const {
    ByteVector bytes =
        encode(Assignment{listed(partitions), {}, first_subscription(joined).version});
    store_be(&bytes[bytes.size() - sizeof(std::uint32_t)], UINT32_MAX);  // the user data is null
    return bytes;
}

std::string ModernGroup::holder_of(const NullableString& instance_id) const {
    for (const auto& [id, member] : members_) {
        if (instance_id && member.instance_id == instance_id) return id;
    }
    return {};
}

Code ModernGroup::identify(const std::string& member_id, const NullableString& instance_id) const {
    const std::string holder = instance_id ? holder_of(instance_id) : member_id;
    if (!members_.contains(holder)) return UNKNOWN_MEMBER_ID;
    return holder == member_id ? NO_ERROR : FENCED_INSTANCE_ID;
}

bool ModernGroup::has_room_for(const MemberClaim& claim) const {
    return members_.size() < rules_.member_count_max || members_.contains(claim.member.member_id) ||
           !holder_of(claim.member.instance_id).empty();
}

bool ModernGroup::is_free(const TopicPartition& partition) const {
    return std::ranges::none_of(members_, [&](const auto& each) {
        return each.second.assigned.contains(partition) || each.second.revoked.contains(partition);
    });
}

std::string ModernGroup::assignor() const {
    std::multiset<NullableString> votes;
    for (const auto& [id, member] : members_)
        votes.insert(member.assignor);
    return votes.count("range") > votes.count("uniform") ? "range" : "uniform";
}

}  // namespace mortar::sim::kafka_wire
