#include "core/node/timing_disk.h"

#include "core/fiber/group.h"
#include "core/log/whole_file.h"
#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::timing_disk_test {
namespace {

class TimingDiskTest : public sim::SimFixture {};

TEST_F(TimingDiskTest, reports_the_oldest_call_while_later_ones_finish) {
    sim::SimNode& node = world.add_node("n");
    Env env = node.env();
    TimingDisk disk(env.disk, env.clock);
    node.disk().faults().slow_files = {.prefix = "hung",
                                       .stalled_until = world.now() + seconds(30)};
    run_on(node, [&](Fiber& fiber) {
        EXPECT_EQ(disk.longest_wait(), Duration{});
        Group writers(env.scheduler);
        for (const char* path : {"before", "hung", "after"}) {
            writers.spawn("writer", [&disk, path](Fiber& writer) {
                EXPECT_TRUE(write_new_file(writer, disk, path, as_byte_span("text")).ok());
            });
        }
        EXPECT_TRUE(env.scheduler.sleep_until(fiber, env.clock.now() + seconds(10)).ok());
        EXPECT_TRUE(write_new_file(fiber, disk, "later", as_byte_span("text")).ok());
        EXPECT_GT(disk.longest_wait(), seconds(9));
        EXPECT_LT(disk.longest_wait(), seconds(11));
        EXPECT_TRUE(writers.join(fiber).ok());
        EXPECT_EQ(disk.longest_wait(), Duration{});
    });
}

TEST_F(TimingDiskTest, skips_a_finished_call_whose_fiber_has_not_run_yet) {
    sim::SimNode& node = world.add_node("n");
    Env env = node.env();
    TimingDisk disk(env.disk, env.clock);
    std::vector<Duration> waits;
    run_on(node, [&](Fiber& fiber) {
        // Both calls finish during the pause, so the fiber that resumes first sees the other's.
        world.after(Duration{1}, [&] { node.pause(seconds(20)); });
        const MonoTime start = world.now();
        Group callers(env.scheduler);
        for (int i = 0; i < 2; ++i) {
            callers.spawn("caller", [&](Fiber& caller) {
                EXPECT_TRUE(disk.space(caller).ok());
                EXPECT_GE(world.now() - start, seconds(20));
                waits.push_back(disk.longest_wait());
            });
        }
        EXPECT_TRUE(callers.join(fiber).ok());
    });
    EXPECT_EQ(waits, std::vector<Duration>(2));
}

}  // namespace
}  // namespace mortar::timing_disk_test
