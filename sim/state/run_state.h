// run_state: the world, brokers, checkers and report that all parts of one run share.
#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "sim/base/broker_node.h"
#include "sim/base/params.h"
#include "sim/base/run_options.h"
#include "sim/base/run_report.h"
#include "sim/checkers/removal_checker.h"
#include "sim/observe/log_history.h"
#include "sim/observe/rare_watch.h"
#include "sim/observe/trim_watch.h"
#include "sim/trace/trace_probe.h"

namespace mortar::sim {

inline constexpr Duration VIEW_EVERY = milliseconds(250);

class QueueCheckers;
class TierCheckers;

struct RunState {
    using OnEnd = std::function<void(BrokerNode&, const Result<void>& ended)>;
    RunState(const RunOptions& run_options, StackPool& stack_pool, const OnEnd& on_end);

    bool is_cluster() const { return brokers.size() > 1; }
    bool changes_members() const { return params["spare_nodes"] != 0; }
    // The copy has as many brokers as the cluster had founders, so the members must stay.
    bool has_copy() const {
        return tier != nullptr && params["copies"] != 0 && !changes_members() &&
               options.scenario == nullptr;
    }
    bool restores_copy() const { return has_copy() && params["copies"] == 2; }
    // Null for a client's node.
    BrokerNode* broker_of(const SimNode& node) const;
    // That of a healthy leader after the faults have ended.
    std::optional<BrokerTerm> calm_term() const;
    // Without any, some checkers expect more. An episode that disturbs the cluster then stays off.
    bool has_faults() const {
        return options.nemesis != "none" || !options.script.empty() || changes_members();
    }
    // Adds a line to the story that a failed run prints.
    void tell(const std::string& event);

    // Also stops at the first violation.
    template <class While>
    void run_while(While goes_on, MonoTime limit) {
        while (!violations.any() && goes_on() && world.now() < limit) {
            if (!world.step(limit)) {
                world.run_until(limit);
                break;
            }
            if (probe) probe->look();
            if (world.step_count() > steps_max) {
                harness_fault = "the run does not end";
                return;
            }
        }
    }

    const RunOptions& options;
    StackPool& stacks;
    Params params;
    std::uint64_t steps_max;
    RunReport report;
    SimWorld world;
    MonoTime faults_end;
    Violations violations;
    WorldView view;
    std::vector<std::unique_ptr<BrokerNode>> brokers;
    std::optional<TraceProbe> probe;
    RareWatch rare_watch;
    std::vector<std::unique_ptr<Checker>> checkers;
    TrimWatch trims{brokers, view, checkers};
    std::shared_ptr<DurableLogs> durable_logs = std::make_shared<DurableLogs>(view.durable);
    LogHistory history{view, trims.records(), durable_logs};
    RemovalChecker* removals = nullptr;  // among the checkers
    std::shared_ptr<QueueCheckers> queues;
    std::shared_ptr<TierCheckers> tier;  // null without an object store
    ByteVector latest_archive;           // of the backups that name objects
    std::deque<std::string> story;
    std::string harness_fault;
};

}  // namespace mortar::sim
