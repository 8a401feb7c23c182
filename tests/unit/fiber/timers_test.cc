#include "core/fiber/timers.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "tests/unit/env/manual_scheduler.h"

namespace mortar::timers_test {
namespace {

// A million pauses that end together keep coming due: the lease of the node must be renewed meanwhile.
TEST(TimerQueue, callbacks_that_take_long_and_are_due_again_leave_turns_to_others) {
    constexpr int CALLS_EACH = 100;
    testing::ManualWorld world;
    TimerQueue queue;
    std::vector<std::unique_ptr<Timer>> timers;
    std::vector<int> call_counts(3);
    for (std::size_t i = 0; i < call_counts.size(); ++i) {
        timers.push_back(std::make_unique<Timer>(queue, [&, i] {
            world.clock.time = world.clock.time + TURN_MAX;
            if (++call_counts[i] < CALLS_EACH) timers[i]->arm(world.clock.time + TURN_MAX);
        }));
        timers.back()->arm(MonoTime{1});
    }
    int calls_between = 0;
    int calls_between_max = 0;
    const auto all_calls = [&] { return call_counts[0] + call_counts[1] + call_counts[2]; };
    world.scheduler.spawn("timers", [&](Fiber& fiber) { queue.run(fiber, world.clock); });
    world.scheduler.spawn("lease", [&](Fiber& fiber) {
        while (all_calls() < 3 * CALLS_EACH) {
            const int before = all_calls();
            ASSERT_TRUE(world.scheduler.sleep_until(fiber, world.clock.now() + TURN_MAX).ok());
            calls_between = all_calls() - before;
            calls_between_max = std::max(calls_between_max, calls_between);
        }
    });
    world.scheduler.run_all();
    EXPECT_EQ(all_calls(), 3 * CALLS_EACH);
    EXPECT_LE(calls_between_max, 3);
}

}  // namespace
}  // namespace mortar::timers_test
