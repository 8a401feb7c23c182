// The requests of members with group.protocol=consumer.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

using Beat = ConsumerGroupHeartbeatRequest;

constexpr const char* MALFORMED_PATTERN = "a(";

// With the topics that each matches.
std::map<std::string, Names> trial_patterns() {
    return {{"", {}},
            {"a", {}},
            {".*", {TRIAL_TOPICS.begin(), TRIAL_TOPICS.end()}},
            {"a.*", {"a.1", "a.1.dlq", "a.2"}},
            {R"(a\.\d)", {"a.1", "a.2"}},
            {R"(.*\.dlq|B)", {"a.1.dlq"}},
            {"(?i)B|a.2", {"a.2", "b"}}};
}

Beat beat_of(const MemberClaim& claim) {
    return {claim.group, claim.member, claim.generation};
}

bool is_malformed(const Beat& request, int version) {
    const auto [group, epoch, name] = claim_in(request);
    const auto& [id, instance_id] = name;
    if (group.empty() || instance_id == "" || request.rack == "") return true;
    if (epoch != JOIN_EPOCH) return id.empty() || epoch < (instance_id ? AWAY_EPOCH : LEAVE_EPOCH);
    return (id.empty() && version > 0) || request.rebalance_timeout_ms == -1 || !request.owned ||
           !request.owned->empty() || !(request.topics || request.pattern);
}

// Sets what the member subscribes to if the request is accepted.
Code subscription_error(Trial& trial, Route route, const Beat& request,
                        ModernGroup::Interest& interest) {
    const MemberClaim claim = claim_in(request);
    if (claim.generation < 0) return NO_ERROR;
    const ModernGroup::Member* member = trial.model.find_modern_member(claim);
    if (member != nullptr && claim.generation != JOIN_EPOCH) interest = member->interest;
    const ModernGroup::Interest before = interest;
    if (request.topics) {
        interest.names = {request.topics->begin(), request.topics->end()};
        const Need need = trial.model.users.contains(route.token) ? Need::SEE : Need::CONSUME;
        if (!trial.model.may_all(route.token, need, interest.names))
            return TOPIC_AUTHORIZATION_FAILED;
    }
    interest.pattern = request.pattern.value_or(interest.pattern);
    if (interest.pattern == MALFORMED_PATTERN) return INVALID_REGULAR_EXPRESSION;
    interest.matches = trial_patterns().at(interest.pattern);
    std::erase_if(interest.matches, [&](const std::string& topic) {
        return trial.model.topic_error(route.token, Need::CONSUME, topic) != NO_ERROR;
    });
    if (claim.generation != JOIN_EPOCH && interest == before) return NO_ERROR;
    return trial.model.may_join(route.token, claim.group, interest.topics())
               ? NO_ERROR
               : GROUP_AUTHORIZATION_FAILED;
}

ConsumerGroupHeartbeatResponse predict_beat(Trial& trial, Route route, const Beat& request,
                                            const ModernGroup::Arrival& arrival) {
    if (is_malformed(request, route.version)) return {{INVALID_REQUEST}};
    if (request.assignor == "sticky") return {{UNSUPPORTED_ASSIGNOR}};
    ModernGroup::Interest interest;
    Code error = member_error(trial, route, claim_in(request));
    if (error == NO_ERROR) error = subscription_error(trial, route, request, interest);
    return error == NO_ERROR ? trial.model.beat(request, interest, arrival)
                             : ConsumerGroupHeartbeatResponse{{error}};
}

std::string stored_state_of(Trial& trial, const std::string& name) {
    const ModernGroup* group = trial.model.find_modern(name);
    if (group == nullptr) return "";
    std::string text = to_text(ConsumerGroupDescribeResponse{{group->describe(name)}}, 1);
    for (const auto& [id, member] : group->members())
        text += std::to_string(member.revoked.size());
    return text;
}

void send_beat(Trial& trial, Route route, Beat request) {
    Conversation& talk = trial.talk;
    if (route.version == 0) request.pattern.reset();
    const MemberClaim claim = claim_in(request);
    std::vector<ExchangePtr> copies{talk.send(route, request)};
    ModernGroup::Arrival arrival{0, route.version, trial.now(), route.token};
    if (claim.member.member_id.empty()) {
        arrival.new_member_id =
            talk.receive<Beat>(*copies.front()).member_id.value_or(trial.unique_text());
        talk.expect(trial.known_members.emplace(arrival.new_member_id, claim).second,
                    "a member id is never used again");
    }
    const std::string before = stored_state_of(trial, claim.group);
    const ConsumerGroupHeartbeatResponse predicted = predict_beat(trial, route, request, arrival);
    const bool must_sync =
        predicted.status.code == NO_ERROR && stored_state_of(trial, claim.group) != before;
    // A repeated request changes nothing, but must wait like the first.
    if (must_sync && claim.generation == JOIN_EPOCH && !claim.member.member_id.empty() &&
        trial.rng.one_in(3))
        copies.push_back(talk.send(route, request));
    for (const ExchangePtr& copy : copies) {
        talk.compare(predicted, talk.receive<Beat>(*copy));
        if (must_sync) trial.expect_synced();
    }
}

void send_beat(Trial& trial, const Beat& request) {
    Route route = member_route(trial, api::CONSUMER_GROUP_HEARTBEAT, claim_in(request), 0);
    if (request.pattern) route.version = 1;
    send_beat(trial, route, request);
    if (trial.rng.one_in(3)) read_back_modern_groups(trial);
}

void draw_subscription(Trial& trial, Beat& request) {
    if (trial.rng.one_in(3)) request.pattern = trial.any_of(trial_patterns()).first;
    if (request.pattern && trial.rng.one_in(2)) return;
    Names names = trial.rng.one_in(16) ? Names() : trial.draw_topics();
    if (trial.rng.one_in(2) && !trial.model.topics_of(request.group).empty())
        names = trial.model.topics_of(request.group);
    request.topics.emplace(names.begin(), names.end());
}

void draw_preferences(Trial& trial, Beat& request) {
    request.rebalance_timeout_ms = trial.number(300, 4'000);
    request.rack = trial.one_of<NullableString>({std::nullopt, "r1", "r2"});
    request.assignor =
        trial.one_of<NullableString>({std::nullopt, std::nullopt, "uniform", "range"});
}

void spoil_now_and_then(Trial& trial, Beat& request) {
    const auto strikes = [&trial] { return trial.rng.one_in(80); };
    if (strikes()) request.group.clear();
    if (strikes()) request.member.member_id.clear();
    if (strikes()) request.member.instance_id = "";
    if (strikes()) request.member_epoch = -3;
    if (strikes()) request.rack = "";
    if (strikes()) request.rebalance_timeout_ms = -1;
    if (strikes()) request.topics.reset();
    if (strikes()) request.pattern = MALFORMED_PATTERN;
    if (strikes()) request.assignor = "sticky";
    if (strikes()) request.owned.reset();
    if (strikes()) request.owned = by_topic(trial.draw_partitions());
}

// It reports exactly what it was assigned. False if it is gone, or has paused.
bool acknowledge(Trial& trial, const std::string& name, const std::string& id) {
    clear_deadlines(trial);
    const ModernGroup::Member* member = trial.model.find_modern_member({name, 0, {id}});
    if (member == nullptr || member->epoch < 0) return false;
    const MemberClaim claim{name, member->epoch, {id, member->instance_id}};
    const Topics<std::int32_t> assigned = trial.model.find_modern(name)->listed(member->assigned);
    if (member->classic) {
        rejoin_mixed_group(trial, claim, *member->classic, assigned);
    } else {
        send_beat(trial, trial.direct(api::CONSUMER_GROUP_HEARTBEAT),
                  {.group = claim.group,
                   .member = claim.member,
                   .member_epoch = claim.generation,
                   .owned = assigned});
    }
    return true;
}

Names modern_member_ids(Trial& trial, const std::string& name) {
    Names ids;
    if (const ModernGroup* group = trial.model.find_modern(name)) {
        for (const auto& [id, member] : group->members())
            ids.insert(id);
    }
    return ids;
}

// This and expect_converged judge the broker's description by itself, whatever the model predicts.
Partitions expect_exclusive(Trial& trial, const ConsumerGroupDescribeResponse::Group& group) {
    Partitions owned;
    for (const auto& member : group.members) {
        for (const auto& topic : member.assignment.topics) {
            for (const std::int32_t index : topic.partitions)
                trial.talk.expect(owned.emplace(topic.name, index).second,
                                  "no partition has two owners");
        }
    }
    return owned;
}

void expect_converged(Trial& trial, const std::string& name) {
    Partitions subscribed;
    for (const TopicPartition& partition : trial.all_partitions()) {
        if (trial.model.groups.at(name).subscriptions().contains(partition.first))
            subscribed.insert(partition);
    }
    for (const auto& group :
         trial.talk
             .call(trial.direct(api::CONSUMER_GROUP_DESCRIBE), ConsumerGroupDescribeRequest{{name}})
             .groups)
        trial.talk.expect(group.state == "Stable" && expect_exclusive(trial, group) == subscribed,
                          "once all members cooperate, each subscribed partition gets an owner");
}

ConsumerGroupDescribeResponse::Group predict_description(Trial& trial, Route route,
                                                         const std::string& name) {
    if (name.empty()) return {.status = {INVALID_GROUP_ID}};
    if (const Code error = trial.group_error(route, Need::SEE, name); error != NO_ERROR)
        return {name, {error}};
    const ModernGroup* group = trial.model.find_modern(name);
    if (group == nullptr) return {name, {GROUP_ID_NOT_FOUND}};
    for (const auto& [id, member] : group->members()) {
        Partitions shown = member.owned();
        shown.insert(member.target.begin(), member.target.end());
        for (const auto& topic : group->listed(shown)) {
            if (!trial.model.may(route.token, Need::SEE, topic.name))
                return {name, {TOPIC_AUTHORIZATION_FAILED}};
        }
    }
    return group->describe(name);
}

void describe_modern_groups(Trial& trial, Route route,
                            const ConsumerGroupDescribeRequest& request) {
    ConsumerGroupDescribeResponse predicted;
    for (const std::string& name : request.groups) {
        auto& group = predicted.groups.emplace_back(predict_description(trial, route, name));
        if (request.wants_operations && group.status.code == NO_ERROR)
            group.operations = group_operations(trial.model, route.token, name);
    }
    const auto seen = trial.talk.call(route, request);
    for (const auto& group : seen.groups)
        expect_exclusive(trial, group);
    trial.talk.compare(predicted, seen);
}

}  // namespace

// A new member, the next process of an instance, or a member that starts over.
void step_enter(Trial& trial) {
    MemberClaim claim = draw_claim(trial);
    claim.generation = JOIN_EPOCH;
    Beat request = beat_of(claim);
    request.owned.emplace();
    draw_subscription(trial, request);
    draw_preferences(trial, request);
    if (const auto* member = trial.model.find_modern_member(claim);
        member != nullptr && trial.rng.one_in(2)) {
        request.topics.emplace(member->interest.names.begin(), member->interest.names.end());
        request.pattern = member->interest.pattern;
    }
    if (claim.member.member_id.empty() || !trial.rng.one_in(5)) {
        claim.member.member_id = trial.one_of({"m", "z"}) + trial.unique_text();
        if (trial.rng.one_in(2))
            claim.member.instance_id = trial.one_of<NullableString>({std::nullopt, "i1", "i2"});
        trial.known_members[claim.member.member_id] = claim;
    }
    if (!request.pattern && trial.rng.one_in(8)) claim.member.member_id.clear();
    request.member = claim.member;
    spoil_now_and_then(trial, request);
    send_beat(trial, request);
}

void step_beat(Trial& trial) {
    Beat request = beat_of(draw_claim(trial));
    if (const ModernGroup::Member* member = trial.model.find_modern_member(claim_in(request))) {
        Partitions owned = trial.rng.one_in(2) ? member->assigned : member->owned();
        if (trial.rng.one_in(3))
            std::erase_if(owned, [&trial](const auto&) { return trial.rng.one_in(2); });
        if (trial.rng.one_in(6)) owned.insert(trial.draw_partitions().front());
        if (!trial.rng.one_in(3))
            request.owned = trial.model.find_modern(request.group)->listed(owned);
        if (trial.rng.one_in(5)) request.member_epoch = member->previous_epoch;
        if (member->epoch < 0)
            request.member_epoch =
                trial.number(1, trial.model.find_modern(request.group)->describe("").group_epoch);
    } else if (!trial.rng.one_in(4)) {
        return;
    }
    if (trial.rng.one_in(6)) draw_subscription(trial, request);
    if (trial.rng.one_in(5)) draw_preferences(trial, request);
    if (trial.rng.one_in(3)) spoil_now_and_then(trial, request);
    send_beat(trial, request);
}

void step_depart(Trial& trial) {
    MemberClaim claim = draw_claim(trial);
    claim.generation =
        claim.member.instance_id.has_value() != trial.rng.one_in(6) ? AWAY_EPOCH : LEAVE_EPOCH;
    send_beat(trial, beat_of(claim));
}

void step_acknowledge(Trial& trial) {
    const MemberClaim claim = draw_claim(trial);
    acknowledge(trial, claim.group, claim.member.member_id);
}

// One round settles the patterns, one revokes, one releases, and one grants.
void step_converge(Trial& trial) {
    const std::string name = trial.any_of(TRIAL_GROUPS);
    const Names ids = modern_member_ids(trial, name);
    for (int round = 0; round < 4; ++round) {
        for (const std::string& id : ids) {
            if (!acknowledge(trial, name, id)) return;
        }
    }
    clear_deadlines(trial);
    if (!ids.empty() && modern_member_ids(trial, name) == ids) expect_converged(trial, name);
}

void step_roll_back(Trial& trial) {
    const std::string name = trial.any_of(TRIAL_GROUPS);
    for (const std::string& id : modern_member_ids(trial, name)) {
        clear_deadlines(trial);
        send_beat(trial, trial.direct(api::CONSUMER_GROUP_HEARTBEAT),
                  Beat{name, {id}, LEAVE_EPOCH});
    }
    read_back_groups(trial);
}

// For a partition that the member has or had, around the epoch in which it got it.
void step_commit_late(Trial& trial) {
    OffsetCommitRequest request{draw_claim(trial)};
    const ModernGroup::Member* member = trial.model.find_modern_member(request.claim);
    if (member == nullptr || member->granted_in.empty()) return;
    Partitions partitions;
    do {
        const auto& [partition, epoch] = trial.any_of(member->granted_in);
        request.claim.generation =
            trial.one_of({epoch - 1, epoch, epoch, member->epoch - 1, member->epoch});
        partitions.insert(partition);
    } while (trial.rng.one_in(3));
    for (const auto& [topic, index] : partitions)
        add_partition(request.topics, topic, {index, trial.number(0, 6)});
    commit_offsets(trial, trial.direct(api::OFFSET_COMMIT), request);
}

void step_describe_modern_groups(Trial& trial) {
    ConsumerGroupDescribeRequest request{trial.draw_groups(), trial.rng.one_in(2)};
    if (trial.rng.one_in(16)) request.groups.emplace_back();
    describe_modern_groups(trial, trial.draw_route(api::CONSUMER_GROUP_DESCRIBE), request);
}

void read_back_modern_groups(Trial& trial) {
    clear_deadlines(trial);
    describe_modern_groups(trial, trial.direct(api::CONSUMER_GROUP_DESCRIBE),
                           {{TRIAL_GROUPS.begin(), TRIAL_GROUPS.end()}});
}

}  // namespace mortar::sim::kafka_wire
