#include "sim/state/run_state.h"

#include <fmt/format.h>

#include "sim/base/fetch_plan.h"
#include "sim/base/phases.h"
#include "sim/checkers/admin_checker.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/compaction_checker.h"
#include "sim/checkers/follower_checkers.h"
#include "sim/checkers/kafka_checkers.h"
#include "sim/checkers/queue_checkers.h"
#include "sim/checkers/retention_checker.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/checkers/transaction_checkers.h"
#include "sim/state/fault_plan.h"

namespace mortar::sim {
namespace {

constexpr std::size_t STORY_LINES_MAX = 60;
// For each broker. A run that never ends is a fault of the harness.
constexpr std::uint64_t STEPS_MAX = 20'000'000;

}  // namespace

RunState::RunState(const RunOptions& run_options, StackPool& stack_pool, const OnEnd& on_end)
    : options(run_options),
      stacks(stack_pool),
      params(options.seed, options.effective_pins()),
      steps_max(options.steps_max != 0 ? options.steps_max : STEPS_MAX * broker_count_of(params)),
      world(options.seed, stacks),
      faults_end(MonoTime{} + SETUP + faults_last(params)),
      violations([this] { return world.now(); }),
      rare_watch(broker_count_of(params),
                 [this](std::size_t i) { return brokers[i]->node().paused(); }) {
    const std::size_t count = broker_count_of(params);
    for (std::size_t i = 0; i < count; ++i) {
        SimNode& node = world.add_node(broker_name(i, count));
        brokers.push_back(std::make_unique<BrokerNode>(node, i, params, on_end));
        brokers.back()->trimmed = &trims.records();
        if (options.scenario == nullptr) plan_fetches(*brokers.back(), params);
        view.durable.push_back(brokers.back()->durable_image());
    }
    if (changes_members())
        view.members = std::make_shared<VoterHistory>(view.durable, params["nodes"]);
    view.trimmed_through = [this](PartitionKey log) { return trims.committed(log); };
    view.compacted_through = std::bind_front(&TrimWatch::compacted, &trims);
    view.local_after = std::bind_front(&TrimWatch::local_after, &trims);
    view.first_message = std::bind_front(&LogHistory::first_message, &history);
    view.is_for_one_group = [this](PartitionKey log, Sequence sequence) {
        const std::optional<SeenRecord> record = history.find(log, sequence.value);
        return record && record->is_for_one_group;
    };
    view.first_unstable = std::bind_front(&LogHistory::first_unstable, &history);
    view.kafka_bytes_after = std::bind_front(&LogHistory::kafka_bytes_after, &history);
    view.may_be_deleted = [this](TopicId topic_id) { return trims.is_deleted(topic_id); };
    view.has_disk_error = [this](std::size_t broker) {
        const InjectedErrors& injected = brokers[broker]->node().disk().injected_errors();
        return injected.lacked_space || !injected.failed_paths.empty();
    };
    view.has_unfinished_write = [this](std::size_t broker, const std::string& directory) {
        return brokers[broker]->node().disk().has_unfinished_write(directory);
    };
    view.kept_bytes = std::bind_front(&TrimWatch::kept_bytes, &trims);
    view.is_stopping = [this](std::size_t broker) { return brokers[broker]->stopping; };
    checkers = make_checkers(view, violations, durable_logs);
    checkers.push_back(make_compaction_checker(view, world, history, violations));
    auto retention = std::make_unique<RetentionChecker>(view, world, violations);
    const MayDrop may_drop = std::bind_front(&RetentionChecker::may_drop, retention.get());
    checkers.push_back(std::move(retention));
    checkers.push_back(make_boundary_checker(view, violations));
    checkers.push_back(make_admin_checker(brokers, view, violations));
    auto removal = std::make_unique<RemovalChecker>(brokers, view, params, violations);
    removals = removal.get();
    checkers.push_back(std::move(removal));
    checkers.push_back(make_window_checker(view, history, violations));
    if (changes_members()) {
        checkers.push_back(make_step_checker(
            view, milliseconds(static_cast<std::int64_t>(params["member_step_ms"])), violations));
    }
    queues = std::make_shared<QueueCheckers>(checkers, history, violations);
    if (params["tiering"] != 0) {
        tier = std::make_shared<TierCheckers>(brokers, params, view, history, durable_logs,
                                              checkers, violations);
    }
    if (!has_kafka(params)) return;
    checkers.push_back(make_kafka_record_checker(view, violations));
    checkers.push_back(make_kafka_batch_checker(view, violations));
    checkers.push_back(make_kafka_fetch_checker(view, violations));
    checkers.push_back(make_kafka_offset_checker(view, violations));
    checkers.push_back(make_kafka_generation_checker(violations));
    if (options.scenario == nullptr) checkers.push_back(make_kafka_bytes_checker(view, violations));
    checkers.push_back(make_kafka_hold_checker(view, may_drop, violations));
    checkers.push_back(make_atomicity_checker(view, violations));
    checkers.push_back(make_isolation_checker(view, violations));
    checkers.push_back(make_durable_commit_checker(view, violations));
    checkers.push_back(make_fencing_checker(view, violations));
    checkers.push_back(make_transaction_end_checker([this] { return calm_term(); },
                                                    [this] { return world.now(); }, violations));
    if (options.scenario != nullptr) return;
    checkers.push_back(make_kafka_member_checker(view, violations));
    checkers.push_back(make_fencing_cause_checker(view, violations));
    if (fetch_source(params) == FetchFrom::LEADER) return;
    add_follower_checkers(checkers, {view, world, history, durable_logs, fetch_source(params)},
                          violations);
}

std::optional<BrokerTerm> RunState::calm_term() const {
    if (world.now() < faults_end) return std::nullopt;
    for (const auto& broker : brokers) {
        const ReplicaView office = broker->replica_view();
        if (office.is_leader && broker->is_healthy())
            return BrokerTerm{office.broker, office.life, office.leader_epoch};
    }
    return std::nullopt;
}

BrokerNode* RunState::broker_of(const SimNode& node) const {
    for (const auto& broker : brokers) {
        if (&broker->node() == &node) return broker.get();
    }
    return nullptr;
}

void RunState::tell(const std::string& event) {
    if (probe) probe->on_story(event);
    ++report.events;
    story.push_back(fmt::format("{:>12} us  {}\n", world.now().ns / 1000, event));
    if (story.size() > STORY_LINES_MAX) story.pop_front();
}

}  // namespace mortar::sim
