// Groups that nobody uses for minutes.
#include <algorithm>

#include "sim/acceptance/test_client.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

// It stays without heartbeats.
LeaveGroupRequest add_lasting_member(Trial& trial, const std::string& name,
                                     const std::string& protocol_type) {
    ClassicGroup& group = trial.model.find_or_add_group(name).classic;
    const JoinGroupRequest join{name,          1'800'000,
                                1'000,         {"", "lasting"},
                                protocol_type, {{"range", encode(Subscription{{"b"}})}}};
    const MonoTime sent_at = trial.now();
    const auto joined = trial.talk.call(trial.direct(api::JOIN_GROUP), join);
    group.join(join, {1, api::JOIN_GROUP.version_max, sent_at, 0, joined.member_id});
    if (group.phase() == ClassicGroup::Phase::JOINING) group.reach_deadline();
    const SyncGroupRequest sync{
        {name, joined.generation, {joined.member_id}}, {}, protocol_type, "range"};
    trial.talk.call(trial.direct(api::SYNC_GROUP), sync);
    group.sync(sync, {1, api::SYNC_GROUP.version_max, trial.now()});
    trial.model.outbox = {};
    return {name, {{joined.member_id}}};
}

// It gets an id and never comes back, so the next rebalance waits for it.
void invite_worker(Trial& trial, const std::string& name) {
    const JoinGroupRequest join{name, 60'000, 1'000, {}, "connect", {{"range"}}};
    const MonoTime sent_at = trial.now();
    const auto invited = trial.talk.call(trial.direct(api::JOIN_GROUP), join);
    trial.talk.expect(invited.code == MEMBER_ID_REQUIRED, "a new member is given an id first");
    trial.model.groups.at(name).classic.join(
        join, {1, api::JOIN_GROUP.version_max, sent_at, 0, invited.member_id});
    trial.model.outbox = {};
}

}  // namespace

// All members die. Then a group goes within ten minutes, unless it has offsets.
void leave_groups_idle(Trial& trial) {
    pass_time(trial, seconds(30));
    trial.talk.close_connections();
    trial.talk.note("ten minutes pass");
    trial.cluster.wait(seconds(600));
    std::erase_if(trial.model.groups, [](const auto& each) { return each.second.offsets.empty(); });
    read_back_groups(trial);
}

// Of three groups with offsets, h is not used again, g1 commits once more, and g2 has a member for longer than the retention.
void let_groups_expire(Trial& trial) {
    constexpr Duration RETENTION = seconds(std::int64_t{60} * TRIAL_RETENTION_MINUTES);
    const auto commit = [&trial](const std::string& group) {
        commit_offsets(trial, trial.direct(api::OFFSET_COMMIT), {{group}, {{"b", {{0, 1}}}}});
        return trial.now();
    };
    // Each of up to two restarts may add a 16th.
    const auto expect_expiry = [&](const std::string& group, MonoTime used_at) {
        pass_time(trial, used_at + RETENTION - seconds(1) - trial.now());
        read_back_offsets(trial);
        pass_time(trial, RETENTION / 8 + seconds(3));
        trial.talk.note(group + " has expired by now");
        trial.model.groups.erase(group);
        read_back_groups(trial);
        restart_cluster(trial);
    };
    commit("g1");
    commit("g2");
    const MonoTime h_used_at = commit("h");
    pass_time(trial, seconds(trial.number(15, 25)));
    const LeaveGroupRequest leave = add_lasting_member(trial, "g2", "consumer");
    const MonoTime g1_used_at = commit("g1");
    restart_cluster(trial);
    expect_expiry("h", h_used_at);
    expect_expiry("g1", g1_used_at);
    leave_group(trial, trial.direct(api::LEAVE_GROUP), leave);
    const MonoTime g2_used_at = trial.now();
    if (trial.rng.one_in(2)) restart_cluster(trial);
    expect_expiry("g2", g2_used_at);
}

// A group of workers has no topics, so another token's access to it depends on its members.
void ask_about_idle_workers(Trial& trial) {
    constexpr std::size_t OUTSIDER = 1;
    const Permissions rights{.consume = {"b"}};
    const Result<std::string> secret = TestClient(trial.cluster).create_token("outsider", rights);
    if (!secret.ok()) return trial.talk.expect(false, "a token is created");
    trial.talk.add_token(*secret, "consume b");
    trial.model.tokens[OUTSIDER] = rights;

    const LeaveGroupRequest leave = add_lasting_member(trial, "g1", "connect");
    restart_cluster(trial);
    trial.talk.expect(
        trial.model.worker_group_error(OUTSIDER, Need::SEE, "g1") == COORDINATOR_NOT_AVAILABLE,
        "the new leader has not identified the worker");
    read_offsets_as(trial, OUTSIDER);
    describe_lag(trial, OUTSIDER, "g1");

    invite_worker(trial, "g1");
    leave_group(trial, trial.direct(api::LEAVE_GROUP), leave);
    trial.talk.expect(trial.model.has_workers("g1"), "the group rebalances without members");
    describe_lag(trial, OUTSIDER, "g1");
}

}  // namespace mortar::sim::kafka_wire
