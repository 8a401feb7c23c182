// The passing of time, and changes of the leader.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

void wait_until(Trial& trial, MonoTime time) {
    if (time > trial.now()) trial.cluster.wait(time - trial.now());
}

// Of a refusal only the code matters.
void compare_due_responses(Trial& trial) {
    Conversation& talk = trial.talk;
    const GroupOutbox due = std::exchange(trial.model.outbox, {});
    for (const auto& [id, predicted] : due.joins) {
        if (trial.cut_off.erase(id) > 0) continue;
        auto seen =
            talk.receive<JoinGroupRequest>(*trial.waiting.extract(id).mapped(), DEADLINE_MARGIN);
        if (seen.code != NO_ERROR)
            seen = {.code = seen.code,
                    .member_id = seen.code == MEMBER_ID_REQUIRED ? seen.member_id : ""};
        std::ranges::sort(seen.members, {}, &JoinGroupResponse::Member::member_id);
        talk.compare(predicted, seen);
    }
    for (const auto& [id, predicted] : due.syncs) {
        if (trial.cut_off.erase(id) > 0) continue;
        auto seen =
            talk.receive<SyncGroupRequest>(*trial.waiting.extract(id).mapped(), DEADLINE_MARGIN);
        if (seen.code != NO_ERROR) seen = {seen.code, seen.assignment};
        talk.compare(predicted, seen);
    }
}

bool end_a_race(Trial& trial) {
    for (const auto& [name, group] : trial.model.groups) {
        if (const NullableString member_id =
                group.modern ? group.modern->member_in_race(DEADLINE_MARGIN / 2)
                             : group.classic.member_in_race(DEADLINE_MARGIN / 2)) {
            leave_group(trial, trial.direct(api::LEAVE_GROUP), {name, {{*member_id}}});
            return true;
        }
    }
    return false;
}

// A group whose last member has expired or was expelled is stored without anybody waiting for it.
void await_stored_groups(Trial& trial) {
    MonoTime next;
    do {
        next = trial.model.next_deadline();
        trial.cluster.wait(DEADLINE_MARGIN);
        clear_deadlines(trial);
    } while (trial.goes_on() && next != trial.model.next_deadline());
}

void follow_new_leader(Trial& trial, const BrokerNode* deposed) {
    find_new_leader(trial, deposed);
    read_back_groups(trial);
    read_back_offsets(trial);
    read_back_positions(trial);
    read_back_topics(trial);
    read_back_settings(trial);
    read_back_records(trial);
}

// Nothing but the loss of the leader ends them in time. The group is never stored, so the model need not know it.
std::vector<ExchangePtr> start_long_waits(Trial& trial) {
    JoinGroupRequest join{"stranded", 60'000, 60'000, {}, "connect", {{"default"}}};
    trial.talk.call(trial.direct(api::JOIN_GROUP), join);  // it gets an id, and never comes back
    join.member.instance_id = "waiting";
    FetchRequest poll{.wait_ms_max = 30'000, .bytes_min = 1, .bytes_max = 1};
    for (const TopicPartition& partition : trial.all_partitions())
        add_partition(poll.topics, partition.first,
                      {partition.second, trial.model.partition(partition).end(), 1});
    return {trial.talk.send(trial.direct(api::JOIN_GROUP), join),
            trial.talk.send(trial.direct(api::FETCH), poll)};
}

void cut_off_leader(Trial& trial, BrokerNode& leader) {
    trial.talk.note(leader.name() + " is cut off from its peers");
    const std::vector<PathFaultId> cuts = trial.cluster.isolate(leader);
    const std::vector<ExchangePtr> left_behind = start_long_waits(trial);
    follow_new_leader(trial, &leader);
    const Route route{0, leader.index(), 4};
    const Code error = trial.talk.call(route, HeartbeatRequest{draw_claim(trial)}).code;
    trial.talk.expect(error == NOT_COORDINATOR || error == COORDINATOR_NOT_AVAILABLE,
                      "a deposed leader serves no group");
    trial.talk.check(route, FetchRequest{.bytes_min = 1, .bytes_max = 0, .topics = {{"b", {{}}}}},
                     {.topics = {{"b", {{0, NOT_LEADER_OR_FOLLOWER}}}}});
    // It steps down soon after its lease has lapsed.
    const MonoTime limit = trial.now() + seconds(4);
    for (const ExchangePtr& exchange : left_behind) {
        while (!exchange->has_ended() && trial.now() < limit)
            pass_time(trial, milliseconds(200));
        trial.talk.expect(trial.talk.await(*exchange, {}), "a deposed leader lets no request wait");
    }
    trial.cluster.heal(cuts);
    trial.leads_since = trial.now();
}

}  // namespace

void clear_deadlines(Trial& trial) {
    while (trial.goes_on()) {
        compare_due_responses(trial);
        const MonoTime next = trial.model.next_deadline();
        if (next < trial.now() + DEADLINE_MARGIN) {
            wait_until(trial, next + DEADLINE_MARGIN);
            trial.model.reach_deadline();
        } else if (!end_a_race(trial)) {
            break;
        }
    }
    for (const auto& [id, exchange] : trial.waiting) {
        if (exchange->has_ended())
            trial.talk.expect(!trial.talk.await(*exchange, {}),
                              "the request still waits for its group");
    }
}

// The groups are compared just before and after each deadline.
void pass_time(Trial& trial, Duration duration) {
    const MonoTime end = trial.now() + duration;
    clear_deadlines(trial);
    while (trial.goes_on() && trial.model.next_deadline() < end) {
        const MonoTime next = trial.model.next_deadline();
        wait_until(trial, next - DEADLINE_MARGIN);
        read_back_groups(trial);
        wait_until(trial, next);
        read_back_groups(trial);
    }
    wait_until(trial, end);
    clear_deadlines(trial);
}

void step_wait(Trial& trial) {
    pass_time(trial, milliseconds(trial.number(50, trial.rng.one_in(6) ? 4'000 : 700)));
}

// Sessions start again when the new leader has loaded the groups.
void find_new_leader(Trial& trial, const BrokerNode* deposed) {
    DrillCluster& cluster = trial.cluster;
    trial.waiting.clear();
    trial.talk.close_connections();
    if (!trial.talk.require(cluster.step_until("a new leader serves", [&] {
            return cluster.leader() != nullptr && cluster.leader() != deposed;
        })))
        return;
    const ReplicaView view = cluster.leader()->replica_view();
    trial.leader = view.broker;
    trial.leads_since = trial.now();
    trial.model.leader_epoch = static_cast<std::int32_t>(view.leader_epoch.value) - 1;
    while (trial.goes_on()) {
        const ExchangePtr probe =
            trial.talk.send(trial.direct(api::LIST_GROUPS), ListGroupsRequest());
        trial.talk.await(*probe, Conversation::PATIENCE);
        if (probe->body.ok() && trial.talk.receive<ListGroupsRequest>(*probe).code == NO_ERROR)
            break;
        trial.talk.expect(trial.now() < trial.leads_since + seconds(2),
                          "a new leader loads its groups");
        cluster.wait(milliseconds(5));
    }
    trial.model.reload_groups(trial.now());
}

void restart_cluster(Trial& trial) {
    await_stored_groups(trial);
    trial.talk.note("all brokers lose power and restart");
    for (const auto& broker : trial.cluster.brokers())
        trial.cluster.restart(*broker);
    follow_new_leader(trial, nullptr);
}

void step_change_leader(Trial& trial) {
    DrillCluster& cluster = trial.cluster;
    if (cluster.brokers().size() == 1 || !trial.is_settled()) return restart_cluster(trial);
    await_stored_groups(trial);
    BrokerNode& leader = *cluster.brokers()[trial.leader];
    if (trial.rng.one_in(2)) return cut_off_leader(trial, leader);
    trial.talk.note(leader.name() + " loses power and restarts");
    cluster.restart(leader);
    follow_new_leader(trial, nullptr);
}

}  // namespace mortar::sim::kafka_wire
