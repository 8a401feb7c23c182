#include "sim/kafka/model_test.h"

#include "sim/acceptance/acceptance.h"
#include "sim/checkers/kafka_checkers.h"
#include "sim/checkers/transaction_checkers.h"
#include "sim/kafka/transaction_steps.h"

namespace mortar::sim {

namespace kafka_wire {
namespace {

// In the order of KAFKA_MODEL_NAMES.
enum class Focus : std::uint8_t {
    GROUPS,
    TOPICS,
    RECORDS,
    EXPIRY,
    CONSUMERS,
    RIGHTS,
    TRANSACTIONS
};

using Step = void (*)(Trial&);
struct WeightedStep {
    Step step;
    std::array<std::size_t, 3> weights;  // by focus
};
constexpr auto WEIGHTED_STEPS = std::to_array<WeightedStep>({
    {step_join, {14, 2, 0}},
    {step_cooperate, {36, 4, 0}},
    {step_sync, {4, 0, 0}},
    {step_heartbeat, {10, 0, 0}},
    {step_leave, {3, 1, 0}},
    {step_wait, {7, 1, 1}},
    {step_commit, {12, 6, 2}},
    {step_fetch_offsets, {5, 3, 0}},
    {step_delete_offsets, {4, 2, 0}},
    {step_describe_groups, {4, 1, 0}},
    {step_list_groups, {3, 1, 0}},
    {step_delete_groups, {3, 2, 0}},
    {step_find_coordinator, {1, 1, 0}},
    {step_metadata, {0, 8, 1}},
    {step_create_topics, {0, 6, 0}},
    {step_race_for_a_topic, {0, 2, 0}},
    {step_create_partitions, {0, 4, 0}},
    {step_delete_topics, {0, 3, 0}},
    {step_alter_configs, {0, 3, 1}},
    {step_alter_configs_incrementally, {0, 5, 1}},
    {step_alter_configs_at_once, {0, 1, 0}},
    {step_describe_configs, {0, 4, 0}},
    {step_produce, {0, 6, 14}},
    {step_fetch, {0, 4, 16}},
    {step_long_poll, {0, 0, 2}},
    {step_fetch_session, {0, 1, 3}},
    {step_list_offsets, {0, 2, 10}},
    {step_find_epoch_ends, {0, 0, 4}},
    {step_delete_records, {0, 1, 3}},
    {step_purge, {0, 1, 2}},
    {step_operate_on_group, {2, 2, 2}},
    {step_init_producer, {0, 1, 1}},
    {step_inspect_cluster, {0, 8, 2}},
});
constexpr std::array STEPS_IN_A_ROUND = {200, 60, 60};  // by focus
constexpr auto CONSUMER_STEPS = std::to_array<std::pair<Step, std::size_t>>({
    {step_enter, 22},
    {step_beat, 44},
    {step_acknowledge, 14},
    {step_depart, 7},
    {step_converge, 2},
    {step_roll_back, 3},
    {step_settle_classic_group, 4},
    {step_join, 8},
    {step_cooperate, 4},
    {step_sync, 4},
    {step_heartbeat, 8},
    {step_leave, 2},
    {step_wait, 7},
    {step_commit, 6},
    {step_commit_late, 12},
    {step_fetch_offsets, 5},
    {step_delete_offsets, 2},
    {step_describe_modern_groups, 4},
    {step_describe_groups, 1},
    {step_list_groups, 2},
    {step_delete_groups, 2},
    {step_operate_on_group, 3},
    {step_create_partitions, 2},
    {step_delete_topics, 1},
    {create_missing_topics, 2},
    {step_produce, 1},
    {step_purge, 1},
});
constexpr int CONSUMER_STEPS_IN_A_ROUND = 250;
constexpr int ROUND_COUNT = 3;
// After 30 s the preferred node would take over, at a moment that the model does not know.
constexpr Duration ROUND_TIME_MAX = seconds(15);

void configure_brokers(Trial& trial, Focus focus) {
    trial.model.rules = {milliseconds(trial.one_of({0, 300})),
                         trial.one_of<std::size_t>({3, 4, 6})};
    trial.creates_by_use = !trial.rng.one_in(3);
    trial.has_modern_groups = focus == Focus::CONSUMERS || focus == Focus::RIGHTS;
    trial.has_transactions = focus == Focus::TRANSACTIONS;
    if (trial.has_modern_groups) {
        trial.model.rules.session_timeout = milliseconds(trial.number(2'000, 6'000));
        trial.model.rules.heartbeat_interval = milliseconds(trial.number(500, 2'000));
    }
    for (const auto& broker : trial.cluster.brokers()) {
        broker->node().disk().set_speed({.sync = TRIAL_SYNC_TIME, .hiccup_factor = 1});
        broker->configure = [rules = trial.model.rules, creates = trial.creates_by_use,
                             focus](BrokerOptions& options) {
            Config& config = options.config;
            if (config.peers.size() == 1) {
                // As in a cluster, node ids count from 1.
                config.node_id = config.peers.front().node_id = NodeId(1);
                config.leader_priority = {config.node_id};
            }
            config.kafka_initial_rebalance_delay_ms =
                static_cast<std::uint32_t>(rules.initial_delay.to_ms());
            config.kafka_consumer_session_timeout_ms =
                static_cast<std::uint32_t>(rules.session_timeout.to_ms());
            config.kafka_consumer_heartbeat_interval_ms =
                static_cast<std::uint32_t>(rules.heartbeat_interval.to_ms());
            config.group_members_max = static_cast<std::uint32_t>(rules.member_count_max);
            config.kafka_auto_create_topics = creates;
            config.delivery_lease_ms = Config().delivery_lease_ms;
            config.kafka_offsets_retention_minutes =
                focus == Focus::EXPIRY ? TRIAL_RETENTION_MINUTES : 0;
            config.partition_default_count = DEFAULT_PARTITION_COUNT;
            options.ledger_bytes_min = 4096;  // so the offsets topic is compacted early
            options.journal = {};
            // Each log syncs its own file, so that one can stall alone.
            if (focus == Focus::TRANSACTIONS) options.journal.direct_bytes = 1;
            if (focus != Focus::TRANSACTIONS) options.compaction = {};
            options.retention_interval = BrokerOptions().retention_interval;
        };
    }
}

void run_round(Trial& trial, Focus focus) {
    const auto column = static_cast<std::size_t>(focus);
    std::vector<Step> steps;
    if (focus == Focus::CONSUMERS) {
        for (const auto& [step, weight] : CONSUMER_STEPS)
            steps.insert(steps.end(), weight, step);
    } else {
        for (const auto& [step, weights] : WEIGHTED_STEPS)
            steps.insert(steps.end(), weights.at(column), step);
    }
    const int count =
        focus == Focus::CONSUMERS ? CONSUMER_STEPS_IN_A_ROUND : STEPS_IN_A_ROUND.at(column);
    const MonoTime end = trial.now() + ROUND_TIME_MAX;
    // The first half meets a new leader, and the second its followers too.
    for (int left = count; left > 0 && trial.now() < end; --left) {
        if (left == count / 2 && !trial.is_settled()) pass_time(trial, seconds(2));
        clear_deadlines(trial);
        if (!trial.goes_on()) return;
        trial.any_of(steps)(trial);
    }
}

void run_trial(Trial& trial, Site& site, Focus focus) {
    configure_brokers(trial, focus);
    trial.forget_topic_id(GONE_TOPIC);
    for (const char* name : TRIAL_TOPICS)
        trial.forget_topic_id(name);
    restart_cluster(trial);
    check_api_versions(trial);
    create_missing_topics(trial);
    // The first commit creates the offsets topic, which takes longer than DEADLINE_MARGIN.
    commit_offsets(trial, trial.direct(api::OFFSET_COMMIT), {{"h"}, {{"b", {{0, 0}}}}});
    if (focus == Focus::EXPIRY) {
        let_groups_expire(trial);
        return ask_about_idle_workers(trial);
    }
    if (focus == Focus::TRANSACTIONS) return run_transaction_trial(trial, site);
    add_tokens(trial);
    if (focus == Focus::RIGHTS) {
        run_rights_trial(trial);
        return revoke_during_requests(trial);
    }
    for (int round = 0; round < ROUND_COUNT && trial.goes_on(); ++round) {
        if (round > 0) step_change_leader(trial);
        run_round(trial, focus);
        if (round == 0) step_replace_token(trial);
    }
    if (focus == Focus::GROUPS && trial.cluster.brokers().size() == 1 && trial.rng.one_in(3))
        leave_groups_idle(trial);
    restart_cluster(trial);
    if (focus == Focus::RECORDS) {
        share_a_topic_with_native_clients(trial);
        return run_share_trial(trial);
    }
    revoke_during_requests(trial);
}

}  // namespace
}  // namespace kafka_wire

Result<std::uint64_t> run_kafka_model_test(std::uint64_t number, const DrillScene& scene) {
    const auto focus = static_cast<kafka_wire::Focus>(number - 1);
    std::map<std::string, std::uint64_t> pins = scene.params.all();
    pins["kafka"] = 1;
    pins["queues"] = 0;
    // A single node costs a fraction of a cluster, above all while it idles.
    pins["nodes"] = focus != kafka_wire::Focus::EXPIRY && scene.cluster.rng().one_in(3) ? 3 : 1;
    const Params params(0, pins);
    return run_on_quiet_site({scene.cluster, params, scene.stacks, nullptr}, [focus](Site& site) {
        // The model predicts the responses that these would judge.
        site.excuse(KAFKA_OFFSETS_CHECKER, "native commands set offsets too");
        site.excuse(KAFKA_GENERATIONS_CHECKER, "groups are deleted natively, and then count anew");
        site.excuse(KAFKA_BYTES_CHECKER, "the broker must complete batches, and codecs change");
        site.excuse(KAFKA_MEMBERS_CHECKER, "members invent their ids and their partitions");
        site.excuse(FENCING_CAUSE_CHECKER, "producers invent their ids and their epochs");
        const auto trial = std::make_unique<kafka_wire::Trial>(
            site.cluster(), focus == kafka_wire::Focus::RIGHTS ? kafka_wire::USER_HOST : "kafka");
        kafka_wire::run_trial(*trial, site, focus);
        return trial->talk.verdict();
    });
}

}  // namespace mortar::sim
