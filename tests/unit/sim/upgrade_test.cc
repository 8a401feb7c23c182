// Clusters of two releases in the simulator.
// covers contract 8 (F6, R1)
#include <gtest/gtest.h>

#include "io-sim/stack_pool.h"
#include "sim/run/run.h"

namespace mortar::sim::upgrade_test {
namespace {

TEST(Upgrade, F6_both_peer_protocols_are_spoken_in_one_run) {
    HeapStackPool stacks;
    RunOptions options;
    options.seed = 4;
    options.nemesis = "upgrade";
    options.pins = {
        {"nodes", 3}, {"duration_s", 20}, {"topics", 2}, {"partitions", 4}, {"format", 1}};
    RunReport report = run_seed(options, stacks);
    EXPECT_EQ(report.exit_code, EXIT_CLEAN) << report.story;
    EXPECT_GT(report.faults["upgrade"], 2u);
    EXPECT_GT(report.rare[MIXED_CLUSTER], 10u);
    EXPECT_GT(report.rare["leader: an older follower gets its logs one by one"], 0u);

    options.nemesis = "kill";
    report = run_seed(options, stacks);
    EXPECT_EQ(report.rare.count(MIXED_CLUSTER), 0u);
}

}  // namespace
}  // namespace mortar::sim::upgrade_test
