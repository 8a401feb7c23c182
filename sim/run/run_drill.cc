#include "sim/run/run_drill.h"

#include <fmt/format.h>

#include "sim/acceptance/acceptance.h"
#include "sim/drill/drills.h"
#include "sim/regression/regression.h"

namespace mortar::sim {

bool run_drill(RunState& state, FaultRunner& faults, const DamageBudget& budget,
               const std::function<void(SimNode&)>& on_down) {
    const RunOptions& options = state.options;
    const bool has_faults = options.nemesis != "none" || !options.script.empty();
    const auto wanted = [&](const std::string& name) -> std::uint64_t {
        return state.is_cluster() && options.scenario == nullptr &&
                       (has_faults || options.pins.contains(name))
                   ? state.params[name]
                   : 0;
    };
    const auto drill = static_cast<Drill>(wanted("drill"));
    const std::uint64_t test = wanted("acceptance");
    const std::uint64_t script = state.params["regression"];
    if (drill == Drill::NONE && test == 0 && script == 0) return false;

    DrillCluster::Control control;
    control.run_while = [&state](const std::function<bool()>& goes_on, MonoTime limit) {
        state.run_while(goes_on, limit);
    };
    control.kill = [&on_down](BrokerNode& broker) {
        if (!broker.node().alive()) return;
        broker.node().kill();
        on_down(broker.node());
    };
    control.start = [&faults](BrokerNode& broker, bool is_wiped) {
        if (is_wiped) faults.lose_disk(broker.node());
        faults.bring_back(broker.node(), milliseconds(1));
    };
    control.tell = [&state](const std::string& event) { state.tell(event); };
    DrillCluster cluster(state.world, state.brokers, std::move(control));

    const Result<void> done = [&]() -> Result<void> {
        if (drill == Drill::NONE) return {};
        MORTAR_TRY(cluster.await_healthy());
        MORTAR_TRY(run_drill(drill, {cluster, state.params, state.stacks, budget.damaged()}));
        MORTAR_TRY(cluster.await_healthy());
        return {};
    }();
    state.report.checks[checker_of(drill)] += cluster.check_count();
    if (!done.ok() && !state.violations.any())
        state.violations.report(checker_of(drill), "a drill goes as promised", done.error().detail);
    const auto run_scripted = [&](const char* kind, std::uint64_t number, const auto& run) {
        if (number == 0 || state.violations.any()) return;
        const Result<std::uint64_t> checks =
            run(number, {cluster, state.params, state.stacks, nullptr});
        state.report.checks[ACCEPTANCE_CHECKER] += checks.ok() ? *checks : 1;
        if (!checks.ok())
            state.violations.report(
                ACCEPTANCE_CHECKER, "a feature works as documented",
                fmt::format("{} {}: {}", kind, number, checks.error().to_string()));
    };
    run_scripted("test", test, run_acceptance_test);
    run_scripted("regression script", script, run_regression_script);
    return !state.violations.any();
}

}  // namespace mortar::sim
