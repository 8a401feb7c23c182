#include "sim/search/freeze.h"

#include <gtest/gtest.h>

#include "io-sim/stack_pool.h"

namespace mortar::sim::freeze_test {
namespace {

SeedFile short_run(const std::string& lines) {
    return parse_seed_file("x.seed", "version 2\nseed 1\npin duration_s 4\n" + lines).value();
}

TEST(Freeze, lists_the_faults_and_keeps_the_run) {
    const SeedFile drawn = short_run("nemesis kill,partition,ambush\npin nodes 3\n");
    const SeedFile frozen =
        parse_seed_file("x.seed", format_seed_file(freeze(drawn, 1).value())).value();
    EXPECT_EQ(frozen.options.nemesis, "none");
    EXPECT_EQ(frozen.drawn_from, "kill,partition,ambush");
    EXPECT_FALSE(frozen.options.script.empty());
    HeapStackPool stacks;
    EXPECT_EQ(run_seed(frozen.options, stacks).trace_hash,
              run_seed(drawn.options, stacks).trace_hash);
}

TEST(Freeze, draws_new_faults_for_a_seed_that_misses_its_rare_event) {
    const std::string event = "log: last batch copied to a new segment";
    const SeedFile decayed =
        short_run("nemesis none\ndrawn-from kill\npin graceful_restarts 0\nreaches " + event);
    EXPECT_TRUE(freeze(decayed, 1).is(ErrorCode::NOT_FOUND));
    const Result<SeedFile> frozen = freeze(decayed, 100);
    ASSERT_TRUE(frozen.ok()) << frozen.error().detail;
    HeapStackPool stacks;
    EXPECT_TRUE(run_seed(frozen->options, stacks).rare.contains(event));
}

TEST(Freeze, refuses_a_run_that_fails) {
    EXPECT_TRUE(freeze(short_run("fault 3000000 wipe broker 500000 0\n"), 5)
                    .is(ErrorCode::INVALID_ARGUMENT));
}

}  // namespace
}  // namespace mortar::sim::freeze_test
