#include "sim/run/run_drill.h"

#include <fmt/format.h>

#include <utility>

#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/saturation.h"
#include "sim/availability/trials.h"
#include "sim/drill/drills.h"
#include "sim/kafka/model_test.h"
#include "sim/regression/regression.h"

namespace mortar::sim {
namespace {

// Stops and starts nodes for a drill. A crash point's power loss may tear a log, and then the survivors must wait for the third
// vote. So it ends the outage of the nodes that the drill keeps down.
class Outages {
  public:
    Outages(RunState& state, FaultRunner& faults, const std::function<void(SimNode&)>& on_down)
        : state_(state), faults_(faults), on_down_(on_down) {}

    void kill(BrokerNode& broker) {
        if (!broker.node().alive()) return;
        broker.node().kill();
        on_down_(broker.node());
        down_.push_back(&broker);
        expected_restarts_ = state_.report.broker_restarts;
    }

    void start(BrokerNode& broker, bool is_wiped) {
        if (std::erase(ended_early_, &broker) != 0) return;
        std::erase(down_, &broker);
        if (is_wiped) faults_.lose_disk(broker.node());
        faults_.bring_back(broker.node(), milliseconds(1));
    }

    void run_while(const std::function<bool()>& goes_on, MonoTime limit) {
        if (!state_.options.choose_crash && !state_.options.crash.power)
            return state_.run_while(goes_on, limit);
        state_.run_while([&] { return goes_on() && !has_lost_power(); }, limit);
        if (!has_lost_power()) return;
        ended_early_ = std::exchange(down_, {});
        for (BrokerNode* broker : ended_early_)
            faults_.bring_back(broker->node(), milliseconds(1));
        state_.run_while(goes_on, limit);
    }

  private:
    bool has_lost_power() const {
        return state_.options.crash.power && !down_.empty() &&
               state_.report.broker_restarts != expected_restarts_;
    }

    RunState& state_;
    FaultRunner& faults_;
    const std::function<void(SimNode&)>& on_down_;
    std::vector<BrokerNode*> down_;
    std::vector<BrokerNode*> ended_early_;
    std::uint64_t expected_restarts_ = 0;
};

// For the new cluster of a script.
Params with_fixed_members(const Params& of_run, std::uint64_t node_count) {
    std::map<std::string, std::uint64_t> pins = of_run.all();
    pins["nodes"] = node_count;
    pins["spare_nodes"] = 0;
    return {0, pins};
}

// A drill needs a minority to take away. Three of them also need the founders: as the preferred node, or as the nodes of a restore.
Drill drill_for(Drill drawn, const RunState& state) {
    if (drawn == Drill::NONE || state.view.present_voters().count() < 3) return Drill::NONE;
    const bool needs_founders =
        drawn == Drill::LAGGING_PREFERRED || drawn == Drill::BUSY_NODES || drawn == Drill::RESTORE;
    return needs_founders && state.changes_members() ? Drill::LOST_NODE : drawn;
}

// The code of an unmet expectation is always TIMED_OUT, which would mislead.
std::string describe_failure(const Error& error) {
    return error.detail.starts_with("expected: ") ? error.detail : error.to_string();
}

}  // namespace

bool run_drill(RunState& state, FaultRunner& faults, const DamageBudget& budget,
               const std::function<void(SimNode&)>& on_down) {
    const RunOptions& options = state.options;
    const auto wanted = [&](const std::string& name) -> std::uint64_t {
        return state.is_cluster() && options.scenario == nullptr &&
                       (state.has_faults() || options.pins.contains(name))
                   ? state.params[name]
                   : 0;
    };
    // These scripts are written for three brokers, and have a cluster of their own.
    const auto wanted_of_three = [&](const std::string& name) -> std::uint64_t {
        return state.params["nodes"] == 3 || !options.pins.contains("nodes") ? wanted(name) : 0;
    };
    const Drill drill = drill_for(static_cast<Drill>(wanted("drill")), state);
    const std::uint64_t availability = wanted("availability");
    const std::uint64_t test = wanted_of_three("acceptance");
    const std::uint64_t saturation = wanted_of_three("saturation");
    const std::uint64_t kafka_model = wanted_of_three("kafka_model");
    const std::uint64_t script = state.params["regression"];
    if (drill == Drill::NONE && availability == 0 && test == 0 && script == 0 && saturation == 0 &&
        kafka_model == 0)
        return false;

    Outages outages(state, faults, on_down);
    DrillCluster::Control control;
    control.run_while = std::bind_front(&Outages::run_while, &outages);
    control.kill = std::bind_front(&Outages::kill, &outages);
    control.start = std::bind_front(&Outages::start, &outages);
    control.tell = [&state](const std::string& event) { state.tell("drill: " + event); };
    DrillCluster cluster(state.world, state.brokers, std::move(control));

    const Result<void> done = [&]() -> Result<void> {
        if (drill == Drill::NONE) return {};
        MORTAR_TRY(cluster.await_healthy());
        const Params params = with_fixed_members(state.params, state.params["nodes"]);
        MORTAR_TRY(run_drill(drill, {cluster, params, state.stacks, budget.damaged()}));
        MORTAR_TRY(cluster.await_healthy());
        return {};
    }();
    state.report.checks[checker_of(drill)] += cluster.check_count();
    if (!done.ok() && !state.violations.any())
        state.violations.report(checker_of(drill), "a drill goes as promised", done.error().detail);
    const auto run_scripted = [&](const std::string& kind, std::uint64_t number, const auto& run,
                                  int checker = ACCEPTANCE_CHECKER,
                                  const char* promise = "a feature works as documented") {
        if (number == 0 || state.violations.any()) return;
        const bool is_of_any_size = kind == "availability" || kind == "regression";
        const Params params =
            with_fixed_members(state.params, is_of_any_size ? state.params["nodes"] : 3);
        const Result<std::uint64_t> checks = run(number, {cluster, params, state.stacks, nullptr});
        state.report.checks[checker] += checks.ok() ? *checks : 1;
        const std::string name = fmt::format("{}={}", kind, Params::script_name(kind, number));
        if (checks.ok()) return state.tell(name + " has passed");
        state.violations.report(checker, promise, name + ": " + describe_failure(checks.error()));
    };
    run_scripted("availability", availability, run_availability_trial, AVAILABILITY_CHECKER,
                 "clients go on while a fault lasts");
    run_scripted("acceptance", test, run_acceptance_test);
    run_scripted("regression", script, run_regression_script);
    run_scripted("saturation", saturation, run_saturation, SATURATION_CHECKER);
    run_scripted("kafka_model", kafka_model, run_kafka_model_test, KAFKA_MODEL_CHECKER);
    return !state.violations.any();
}

}  // namespace mortar::sim
