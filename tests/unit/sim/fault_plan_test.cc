#include "sim/state/fault_plan.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "nemesis/calm.h"
#include "sim/base/phases.h"

namespace mortar::sim::fault_plan_test {
namespace {

// The longest time between two faults in which none is in effect.
Duration longest_calm(std::uint64_t seed) {
    RunOptions options;
    options.seed = seed;
    options.nemesis = "all";
    options.pins = {{"nodes", 3}};
    Duration longest;
    MonoTime calm_from = MonoTime{} + SETUP + FIRST_FAULT_AFTER;
    for (const Fault& fault : plan_run(options, Params(seed, options.pins), {}).schedule) {
        if (fault.family == "rolling") continue;
        longest = std::max(longest, fault.at - calm_from);
        calm_from = std::max(calm_from, fault.at + fault.duration);
    }
    return longest;
}

TEST(FaultPlan, of_a_cluster_has_a_calm_period) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed)
        EXPECT_GE(longest_calm(seed), seconds(5)) << seed;
}

TEST(CalmPeriod, drops_the_faults_within_and_ends_those_under_way) {
    std::vector<Fault> schedule = parse_schedule(
                                      "100 kill broker1 50 0\n"
                                      "150 partition broker2 900 0\n"
                                      "200 kill broker1 50 0\n"
                                      "300 pause broker3 50 0\n")
                                      .value();
    keep_calm(schedule, {MonoTime{} + microseconds(200), MonoTime{} + microseconds(300)});
    EXPECT_EQ(format_schedule(schedule),
              "100 kill broker1 50 0\n150 partition broker2 50 0\n300 pause broker3 50 0\n");
}

TEST(CalmPeriod, comes_once_in_half_a_minute_and_not_in_a_short_run) {
    Rng rng(1);
    EXPECT_TRUE(draw_calm_periods(MonoTime{}, MonoTime{} + seconds(9), rng).empty());
    EXPECT_EQ(draw_calm_periods(MonoTime{}, MonoTime{} + seconds(120), rng).size(), 4u);
}

}  // namespace
}  // namespace mortar::sim::fault_plan_test
