#include "sim/run/run_drill.h"

#include "sim/drill/drills.h"

namespace mortar::sim {

bool run_drill(RunState& state, FaultRunner& faults, const DamageBudget& budget,
               const std::function<void(SimNode&)>& on_down) {
    const RunOptions& options = state.options;
    const auto drill = static_cast<Drill>(state.params["drill"]);
    const bool is_wanted =
        options.nemesis != "none" || !options.script.empty() || options.pins.contains("drill");
    if (drill == Drill::NONE || !is_wanted || options.scenario != nullptr) return false;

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
        MORTAR_TRY(cluster.await_healthy());
        MORTAR_TRY(run_drill(drill, {cluster, state.params, state.stacks, budget.damaged()}));
        MORTAR_TRY(cluster.await_healthy());
        return {};
    }();
    state.report.checks[checker_of(drill)] += cluster.check_count();
    if (!done.ok() && !state.violations.any())
        state.violations.report(checker_of(drill), "a drill goes as promised", done.error().detail);
    return !state.violations.any();
}

}  // namespace mortar::sim
