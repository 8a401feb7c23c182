// The requests of a group's members.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

MemberClaim claim_of(const ClassicGroup& group, const std::string& member_id) {
    MemberClaim claim = claim_in(group.current().members.at(member_id).request);
    claim.member.member_id = member_id;
    claim.generation = group.current().number;
    return claim;
}

JoinGroupRequest draw_join(Trial& trial, const MemberClaim& claim) {
    JoinGroupRequest request{claim.group, trial.number(1'000, 6'000), trial.number(500, 4'000),
                             claim.member, "consumer"};
    if (trial.rng.one_in(20)) request.session_timeout_ms = trial.one_of({999, 1'000, 1'800'001});
    if (trial.rng.one_in(20)) request.protocol_type = trial.one_of({"connect", "connect", ""});
    std::vector<std::string> protocols = {"range", "roundrobin", "sticky"};
    std::swap(protocols.front(), protocols[trial.rng.below(protocols.size())]);
    protocols.resize(trial.one_of<std::size_t>({0, 1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3}));
    const Names topics = trial.draw_topics();
    Subscription common{{topics.begin(), topics.end()}};
    if (trial.has_modern_groups && !trial.rng.one_in(3)) {
        common.version = 1;
        common.owned = by_topic(trial.draw_partitions());
    }
    for (const std::string& name : protocols) {
        Subscription subscription = common;
        ByteWriter(subscription.user_data).bytes(as_byte_span(name));
        request.protocols.push_back({name, encode(subscription)});
    }
    return request;
}

Code admission_error(Trial& trial, Route route, const JoinGroupRequest& request) {
    const ClusterModel& model = trial.model;
    const std::string& group = request.group;
    if (const Code error = member_error(trial, route, claim_in(request)); error != NO_ERROR)
        return error;
    if (!model.may_join(route.token, group, topics_in(request))) return GROUP_AUTHORIZATION_FAILED;
    if (request.session_timeout_ms < 1'000 || request.session_timeout_ms > 1'800'000)
        return INVALID_SESSION_TIMEOUT;
    return model.groups.contains(group) || request.member.member_id.empty() ? NO_ERROR
                                                                            : UNKNOWN_MEMBER_ID;
}

// While the request waits, only a description of the group shows the id.
std::string learn_member_id(Trial& trial, const Exchange& exchange, MemberClaim claim) {
    if (exchange.has_ended()) {
        claim.member.member_id = trial.talk.receive<JoinGroupRequest>(exchange).member_id;
    } else {
        for (const auto& group :
             trial.talk
                 .call(trial.direct(api::DESCRIBE_GROUPS), DescribeGroupsRequest{{claim.group}})
                 .groups) {
            for (const auto& member : group.members) {
                if (!trial.known_members.contains(member.member_id))
                    claim.member.member_id = member.member_id;
            }
        }
    }
    if (claim.member.member_id.empty()) return "a new id";
    trial.talk.expect(trial.known_members.emplace(claim.member.member_id, claim).second,
                      "a member id is never used again");
    return claim.member.member_id;
}

// It returns once the request has arrived.
template <class Request>
ExchangePtr send_waiting(Trial& trial, Route route, const Request& request) {
    const ExchangePtr exchange = trial.talk.send(route, request);
    trial.talk.await(*exchange, milliseconds(5));
    return trial.waiting[exchange->id] = exchange;
}

void join_mixed_group(Trial& trial, const Exchange& exchange, const JoinGroupRequest& request,
                      ClassicGroup::Arrival arrival) {
    const std::string& name = request.group;
    ModernGroup& group = *trial.model.find_modern(name);
    trial.talk.await(exchange, Conversation::PATIENCE);
    if (request.member.member_id.empty())
        arrival.new_member_id = learn_member_id(trial, exchange, claim_in(request));
    const auto description = [&] {
        return to_text(ConsumerGroupDescribeResponse{{group.describe(name)}}, 1);
    };
    const std::string before = description();
    trial.model.outbox.joins[exchange.id] = group.join(request, arrival);
    if (description() != before) trial.expect_synced();
    trial.model.groups.at(name).settle_protocol(arrival.at);
}

void join_group(Trial& trial, Route route, JoinGroupRequest request) {
    ClusterModel& model = trial.model;
    if (route.version == 0) request.rebalance_timeout_ms = request.session_timeout_ms;
    const Code error = admission_error(trial, route, request);
    const ExchangePtr exchange = send_waiting(trial, route, request);
    if (error != NO_ERROR) {
        model.outbox.joins[exchange->id] = {error};
        return;
    }
    ClassicGroup::Arrival arrival{exchange->id, route.version, exchange->sent_at, route.token};
    if (const ModernGroup* modern = model.find_modern(request.group)) {
        if (!modern->members().empty()) return join_mixed_group(trial, *exchange, request, arrival);
        model.groups.at(request.group).modern.reset();
    }
    if (request.member.member_id.empty())
        arrival.new_member_id = learn_member_id(trial, *exchange, claim_in(request));
    const bool is_new = !model.groups.contains(request.group);
    ClassicGroup& group = model.find_or_add_group(request.group).classic;
    if (group.current().protocol_type == "consumer")
        group.expel_if(
            [&](const ClassicGroup::Member& member) {
                return !model.users.contains(member.token) &&
                       !model.may_all(member.token, Need::CONSUME, topics_in(request));
            },
            arrival.at);
    const bool was_stable = group.phase() == ClassicGroup::Phase::STABLE;
    group.join(request, arrival);
    if (was_stable && group.phase() == ClassicGroup::Phase::STABLE &&
        group.current().members.contains(arrival.new_member_id)) {
        trial.talk.await(*exchange, Conversation::PATIENCE);
        trial.expect_synced();
    }
    if (is_new && group.current().members.empty() && group.invited().empty())
        model.groups.erase(request.group);
}

void join_group(Trial& trial, const JoinGroupRequest& request) {
    join_group(trial, member_route(trial, api::JOIN_GROUP, claim_in(request), 5), request);
}

void join_unchanged(Trial& trial, const ClassicGroup& group, const std::string& member_id,
                    bool has_restarted) {
    JoinGroupRequest request = group.current().members.at(member_id).request;
    request.member.member_id = has_restarted ? "" : member_id;
    join_group(trial, request);
}

// As a consumer writes them, with the rare flaws that keep a group from changing its protocol.
std::vector<NamedBytes> draw_assignments(Trial& trial, const ClassicGroup::Generation& current) {
    std::map<std::string, Assignment> shares;
    for (const auto& [topic, index] : trial.all_partitions()) {
        for (const auto& [id, member] : current.members) {
            if (!topics_in(member.request).contains(topic) || trial.rng.one_in(3)) continue;
            add_partition(shares[id].topics, topic, index);
            if (!trial.rng.one_in(8)) break;
        }
    }
    std::vector<NamedBytes> assignments;
    for (auto& [id, share] : shares) {
        share.user_data.resize(trial.rng.one_in(12) ? 1 : 0);
        assignments.push_back({id, encode(share)});
    }
    return assignments;
}

void sync_group(Trial& trial, const MemberClaim& claim) {
    const Route route = member_route(trial, api::SYNC_GROUP, claim, 3);
    ModelGroup* group = trial.model.find_group(claim.group);
    const ClassicGroup::Generation current =
        group != nullptr ? group->classic.current() : ClassicGroup::Generation();
    SyncGroupRequest request{claim,
                             {},
                             trial.rng.one_in(24) ? "other" : current.protocol_type,
                             trial.rng.one_in(24) ? "other" : current.protocol};
    // Only the leader's count, and it may leave a member out.
    for (const auto& [id, member] : current.members) {
        if (!trial.rng.one_in(6))
            ByteWriter(request.assignments.emplace_back(NamedBytes{id}).bytes)
                .bytes(as_byte_span(trial.unique_text()));
    }
    if (trial.has_modern_groups && !trial.rng.one_in(12))
        request.assignments = draw_assignments(trial, current);
    if (group != nullptr && group->modern) {
        request.protocol_type = trial.rng.one_in(16) ? "other" : "consumer";
        request.protocol = trial.one_of({"range", "roundrobin", "sticky"});
    }
    const Code error = member_error(trial, route, claim);
    const ExchangePtr exchange = send_waiting(trial, route, request);
    if (error != NO_ERROR || group == nullptr) {
        trial.model.outbox.syncs[exchange->id] = {error != NO_ERROR ? error : UNKNOWN_MEMBER_ID};
        return;
    }
    if (group->modern) {
        const auto may_see = [&trial](std::size_t token, const std::string& topic) {
            return trial.model.may(token, Need::SEE, topic);
        };
        trial.model.outbox.syncs[exchange->id] =
            group->modern->sync(as_sent(request, route), exchange->sent_at, may_see);
        return;
    }
    const ClassicGroup::Phase before = group->classic.phase();
    group->classic.sync(as_sent(request, route), {exchange->id, route.version, exchange->sent_at});
    if (group->classic.phase() == before) return;
    trial.talk.await(*exchange, Conversation::PATIENCE);
    trial.expect_synced();
}

void send_heartbeat(Trial& trial, const MemberClaim& claim) {
    const Route route = member_route(trial, api::HEARTBEAT, claim, 3);
    Code error = member_error(trial, route, claim);
    ModelGroup* group = trial.model.find_group(claim.group);
    if (error == NO_ERROR)
        error = group == nullptr ? UNKNOWN_MEMBER_ID : group->heartbeat(claim, trial.now());
    trial.talk.check(route, HeartbeatRequest{claim}, {error});
}

// A member does what its group waits for.
void cooperate(Trial& trial, const std::string& name) {
    if (!trial.model.groups.contains(name)) return;
    const ClassicGroup& group = trial.model.groups.at(name).classic;
    if (!group.invited().empty())
        return join_group(trial,
                          draw_join(trial, {name, -1, {trial.any_of(group.invited()).first}}));
    Names idle;
    for (const auto& [id, member] : group.current().members) {
        if (member.waiting == 0) idle.insert(id);
    }
    if (idle.empty()) return;
    const std::string& id = trial.any_of(idle);
    if (group.phase() == ClassicGroup::Phase::JOINING)
        return join_unchanged(trial, group, id, false);
    if (group.phase() == ClassicGroup::Phase::SYNCING) sync_group(trial, claim_of(group, id));
}

}  // namespace

Code member_error(Trial& trial, Route route, const MemberClaim& claim) {
    if (claim.group.empty()) return INVALID_GROUP_ID;
    ClusterModel& model = trial.model;
    ModelGroup* group = model.find_group(claim.group);
    const bool has_name = model.may_name_group(route.token, Need::MOVE, claim.group);
    const Permissions& rights = model.rights_of(route.token);
    const bool has_lost_name = !claim.member.member_id.empty() &&
                               !model.users.contains(route.token) && !rights.consume.empty() &&
                               (rights.groups.empty() || rights.groups.front() == "*");
    if (group == nullptr || route.broker != trial.leader || !(has_name || has_lost_name))
        return trial.group_error(route, Need::MOVE, claim.group);
    group->classic.learn_token(claim.member.member_id, route.token);
    if (group->modern) group->modern->learn_token(claim.member.member_id, route.token);
    model.expel_intruders(claim.group, trial.now());
    if (!has_name || model.may_use_topics_of(route.token, Need::MOVE, claim.group))
        return trial.group_error(route, Need::MOVE, claim.group);
    group->leave({claim.member.member_id}, trial.now());
    group->settle_protocol(trial.now());
    return GROUP_AUTHORIZATION_FAILED;
}

Route member_route(Trial& trial, const Api& api, const MemberClaim& claim, int instance_id_since) {
    Route route = trial.draw_route(api, claim.member.instance_id ? instance_id_since : 0);
    const ModelGroup* group = trial.model.find_group(claim.group);
    if (group == nullptr || trial.rng.one_in(6)) return route;
    const ModernGroup::Member* modern = trial.model.find_modern_member(claim);
    if (modern != nullptr && trial.model.tokens.contains(modern->token))
        route.token = modern->token;
    const auto member = group->classic.current().members.find(claim.member.member_id);
    if (member != group->classic.current().members.end() &&
        trial.model.tokens.contains(member->second.token))
        route.token = member->second.token;
    return route;
}

void rejoin_mixed_group(Trial& trial, MemberClaim claim, JoinGroupRequest request,
                        const Topics<std::int32_t>& owned) {
    request.group = claim.group;
    request.member = claim.member;
    for (NamedBytes& protocol : request.protocols) {
        Subscription subscription = decode<Subscription>(protocol.bytes).value_or(Subscription());
        subscription.owned = owned;
        protocol.bytes = encode(subscription);
    }
    join_group(trial, trial.direct(api::JOIN_GROUP), request);
    clear_deadlines(trial);
    const ModernGroup::Member* member = trial.model.find_modern_member(claim);
    if (member == nullptr || trial.rng.one_in(4)) return;
    claim.generation = member->epoch;
    sync_group(trial, claim);
    clear_deadlines(trial);
    if (trial.rng.one_in(2)) send_heartbeat(trial, claim);
}

MemberClaim draw_claim(Trial& trial) {
    MemberClaim claim{trial.any_of(TRIAL_GROUPS)};
    const ModelGroup* group = trial.model.find_group(claim.group);
    if (group != nullptr && !group->classic.current().members.empty())
        claim = claim_of(group->classic, trial.any_of(group->classic.current().members).first);
    if (group != nullptr && group->modern && !group->is_empty()) {
        const auto& [id, member] = trial.any_of(group->modern->members());
        claim = {claim.group, member.epoch, {id, member.instance_id}};
    }
    if (group != nullptr && !group->classic.invited().empty() && trial.rng.one_in(6))
        claim.member.member_id = trial.any_of(group->classic.invited()).first;
    if (trial.rng.one_in(10) && !trial.known_members.empty())
        claim.member.member_id = trial.any_of(trial.known_members).first;
    if (trial.rng.one_in(8))
        claim.generation = trial.one_of({-1, claim.generation - 1, claim.generation + 1});
    if (trial.rng.one_in(16))
        claim.member.instance_id = trial.one_of<NullableString>({std::nullopt, "i1", "i2"});
    return claim;
}

void step_join(Trial& trial) {
    MemberClaim claim = draw_claim(trial);
    const ModelGroup* group = trial.model.find_group(claim.group);
    if (group != nullptr && group->classic.current().members.contains(claim.member.member_id) &&
        trial.rng.one_in(3))
        return join_unchanged(trial, group->classic, claim.member.member_id,
                              claim.member.instance_id && trial.rng.one_in(2));
    if (!trial.rng.one_in(4))
        claim = {claim.group,
                 -1,
                 {"", trial.one_of<NullableString>({std::nullopt, std::nullopt, "i1", "i2"})}};
    if (trial.rng.one_in(40)) claim.group.clear();
    join_group(trial, draw_join(trial, claim));
}

void step_sync(Trial& trial) {
    sync_group(trial, draw_claim(trial));
}

void step_heartbeat(Trial& trial) {
    send_heartbeat(trial, draw_claim(trial));
}

void step_cooperate(Trial& trial) {
    cooperate(trial, trial.any_of(TRIAL_GROUPS));
}

// Members join a group and complete its rebalance, so that there is something to convert.
void step_settle_classic_group(Trial& trial) {
    const std::string name = trial.any_of(TRIAL_GROUPS);
    do {
        clear_deadlines(trial);
        join_group(trial, {0, trial.leader, 3}, draw_join(trial, {name}));
    } while (trial.rng.one_in(2));
    if (trial.model.find_modern(name) != nullptr) return;
    pass_time(trial, trial.model.rules.initial_delay);
    for (int i = 0; i < 8; ++i) {
        clear_deadlines(trial);
        cooperate(trial, name);
    }
}

void step_leave(Trial& trial) {
    const MemberClaim claim = draw_claim(trial);
    LeaveGroupRequest request{
        claim.group,
        {{trial.rng.one_in(4) ? "" : claim.member.member_id, claim.member.instance_id}}};
    while (trial.rng.one_in(2)) {
        const MemberClaim other = draw_claim(trial);
        request.members.push_back({other.member.member_id, other.member.instance_id});
    }
    const Route route = trial.draw_route(api::LEAVE_GROUP);
    leave_group(trial, route, as_sent(request, route));
}

void leave_group(Trial& trial, Route route, const LeaveGroupRequest& request) {
    LeaveGroupResponse predicted{trial.group_error(route, Need::MOVE, request.group)};
    const bool is_modern = trial.model.find_modern(request.group) != nullptr;
    if (predicted.code == NO_ERROR) {
        ModelGroup* group = trial.model.find_group(request.group);
        for (const MemberName& member : request.members)
            predicted.members.push_back(
                {member.member_id, member.instance_id,
                 group == nullptr ? UNKNOWN_MEMBER_ID : group->leave(member, trial.now())});
        if (group != nullptr) group->settle_protocol(trial.now());
        if (route.version < 3) predicted.code = predicted.members.front().code;
    }
    trial.talk.check(route, request, predicted);
    if (is_modern &&
        std::ranges::count(predicted.members, NO_ERROR, &LeaveGroupResponse::Member::code) > 0)
        trial.expect_synced();
}

}  // namespace mortar::sim::kafka_wire
