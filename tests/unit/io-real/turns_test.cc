#include <gtest/gtest.h>

#include <string>

#include "io-real/loop.h"
#include "tests/unit/io-real/real_world.h"

namespace mortar::turns_test {
namespace {
using testing::RealWorld;

void compute_for(RealWorld& world, Duration duration) {
    for (const MonoTime until = world.in(duration); world.in(Duration{}) < until;) {
    }
}

TEST(RealTurns, a_timer_of_an_urgent_fiber_goes_before_a_queue_of_slow_fibers) {
    RealWorld world;
    int finished = 0;
    world.run_fiber([&](Fiber& fiber) {
        fiber.set_urgent();
        for (int i = 0; i < 20; ++i) {
            world.loop().spawn("slow", [&](Fiber&) {
                compute_for(world, RealScheduler::TIME_SLICE);
                ++finished;
            });
        }
        ASSERT_TRUE(fiber.scheduler().sleep_until(fiber, world.in(Duration{})).ok());
        EXPECT_LE(finished, 1);
    });
}

TEST(RealTurns, an_urgent_fiber_that_yields_goes_last) {
    RealWorld world;
    bool has_run = false;
    world.run_fiber([&](Fiber& fiber) {
        fiber.set_urgent();
        world.loop().spawn("other", [&](Fiber&) { has_run = true; });
        compute_for(world, RealScheduler::TIME_SLICE);
        fiber.scheduler().yield_if_due(fiber);
        EXPECT_TRUE(has_run);
    });
}

TEST(RealTurns, the_longest_is_reported_with_its_fiber) {
    RealWorld world;
    world.loop().spawn("slow", [&](Fiber&) { compute_for(world, milliseconds(30)); });
    world.run_fiber([](Fiber&) {});
    const LongestTurn turn = world.loop().longest_turn();
    EXPECT_GE(turn.elapsed, milliseconds(30));
    EXPECT_GT(turn.cpu, Duration{});
    EXPECT_LE(turn.cpu, turn.elapsed);
    EXPECT_EQ(turn.fiber, "slow");
}

}  // namespace
}  // namespace mortar::turns_test
