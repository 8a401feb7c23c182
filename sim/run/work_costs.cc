#include "sim/run/work_costs.h"

#include <algorithm>

#include "sim/checkers/turn_checker.h"

namespace mortar::sim {
namespace {

// A run stands for a cluster of this size at most.
constexpr std::uint64_t SCALED_PARTITIONS_MAX = 10'000;
// For the topics that churn and episodes create.
constexpr std::uint64_t OTHER_PARTITIONS = 16;

std::int64_t scale_of(const Params& params) {
    const std::uint64_t partitions = params["topics"] * params["partitions"] +
                                     params["raw_partitions"] + params["idle_topics"] +
                                     OTHER_PARTITIONS;
    const std::uint64_t most = std::max<std::uint64_t>(SCALED_PARTITIONS_MAX / partitions, 1);
    return static_cast<std::int64_t>(std::min(params["work_scale"], most));
}

}  // namespace

void charge_for_work(RunState& state) {
    const std::int64_t scale = scale_of(state.params);
    if (scale == 0) return;
    auto checker = std::make_unique<TurnChecker>(state.violations);
    for (const auto& broker : state.brokers) {
        SimNode& node = broker->node();
        node.cpu().set_scale(scale);
        node.cpu().set_on_turn(std::bind_front(&TurnChecker::on_turn, checker.get(), node.name()));
    }
    state.checkers.push_back(std::move(checker));
}

}  // namespace mortar::sim
