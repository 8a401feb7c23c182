// The model test in which SCRAM users send most requests, of every kind, while their ACLs change.
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

using RightsStep = void (*)(Trial&);
constexpr auto RIGHTS_STEPS = std::to_array<std::pair<RightsStep, std::size_t>>({
    {step_replace_acls, 2},
    {step_create_acls, 2},
    {step_delete_acls, 2},
    {step_describe_acls, 4},
    {step_deny_a_waiting_fetch, 1},
    {step_alter_users, 3},
    {step_describe_users, 2},
    {step_log_in, 1},
    {step_revoke_password, 1},
    {step_describe_broker, 2},
    {step_inspect_cluster, 12},
    {step_init_producer, 3},
    {step_metadata, 6},
    {create_missing_topics, 1},
    {step_create_topics, 3},
    {step_create_partitions, 2},
    {step_delete_topics, 2},
    {step_alter_configs, 1},
    {step_alter_configs_incrementally, 2},
    {step_describe_configs, 2},
    {step_produce, 3},
    {step_fetch, 3},
    {step_fetch_session, 1},
    {step_list_offsets, 2},
    {step_find_epoch_ends, 2},
    {step_delete_records, 2},
    {step_find_coordinator, 2},
    {step_join, 4},
    {step_cooperate, 4},
    {step_sync, 2},
    {step_heartbeat, 2},
    {step_leave, 2},
    {step_enter, 4},
    {step_beat, 3},
    {step_describe_modern_groups, 3},
    {step_commit, 6},
    {step_fetch_offsets, 4},
    {step_delete_offsets, 4},
    {step_describe_groups, 3},
    {step_list_groups, 3},
    {step_delete_groups, 3},
});
constexpr int RIGHTS_ROUND_COUNT = 4;
constexpr int RIGHTS_STEPS_IN_A_ROUND = 150;

// A follower learns of a commit with the next heartbeat, and a login there waits for that. Timed requests must not.
void await_catalogs(Trial& trial) {
    const auto& brokers = trial.cluster.brokers();
    const MutationId committed = brokers[trial.leader]->broker()->catalog().last_mutation();
    const MonoTime limit = trial.now() + Conversation::PATIENCE;
    for (const auto& node : brokers) {
        while (trial.goes_on() && node->broker()->catalog().last_mutation() < committed) {
            trial.talk.expect(trial.now() < limit, "a follower applies what is committed");
            pass_time(trial, milliseconds(20));
        }
    }
}

}  // namespace

void run_rights_trial(Trial& trial) {
    std::vector<RightsStep> steps;
    for (const auto& [step, weight] : RIGHTS_STEPS)
        steps.insert(steps.end(), weight, step);
    const auto await_followers = [&trial] { pass_time(trial, seconds(2) + DEADLINE_MARGIN); };
    add_users(trial);
    await_followers();
    step_replace_acls(trial);
    for (int round = 0; round < RIGHTS_ROUND_COUNT && trial.goes_on(); ++round) {
        for (int left = RIGHTS_STEPS_IN_A_ROUND; left > 0; --left) {
            await_catalogs(trial);
            clear_deadlines(trial);
            if (!trial.goes_on()) return;
            trial.any_of(steps)(trial);
        }
        (round % 2 == 0 ? step_change_leader : restart_cluster)(trial);
        await_followers();
        read_back_acls(trial);
        read_back_users(trial);
    }
}

}  // namespace mortar::sim::kafka_wire
