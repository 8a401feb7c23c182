#include "io-sim/sim_cpu.h"

#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::sim::sim_cpu_test {
namespace {

// A million bytes cost a millisecond.
void compute_for_ms(std::uint64_t ms) {
    count_work(&WorkCounts::bytes, ms * 1'000'000);
}

class SimCpuTest : public SimFixture {
  protected:
    // When a timer that is due after 10 ms fires, while a fiber of the node `working` runs `work`.
    Duration timer_fires_after(SimNode& working, FiberBody work) {
        const MonoTime began = world.now();
        world.after(milliseconds(1), [&] { working.scheduler().spawn("work", std::move(work)); });
        run_on(node, [this](Fiber& fiber) {
            const MonoTime due = node.clock().now() + milliseconds(10);
            ASSERT_TRUE(fiber.scheduler().sleep_until(fiber, due).ok());
        });
        return world.now() - began;
    }

    SimNode& node = world.add_node("a");
    SimNode& other = world.add_node("b");
};

TEST_F(SimCpuTest, work_is_free_without_a_scale) {
    EXPECT_EQ(timer_fires_after(node, [](Fiber&) { compute_for_ms(1500); }), milliseconds(10));
}

TEST_F(SimCpuTest, a_long_turn_delays_the_timers_of_its_own_node_only) {
    node.cpu().set_scale(1);
    other.cpu().set_scale(1);
    EXPECT_EQ(timer_fires_after(other, [](Fiber&) { compute_for_ms(1500); }), milliseconds(10));
    EXPECT_EQ(timer_fires_after(node, [](Fiber&) { compute_for_ms(1500); }), milliseconds(1501));
}

TEST_F(SimCpuTest, a_fiber_that_yields_lets_timers_fire) {
    node.cpu().set_scale(1);
    const Duration fired = timer_fires_after(node, [](Fiber& fiber) {
        for (int i = 0; i < 1500; ++i) {
            compute_for_ms(1);
            fiber.scheduler().yield_if_due(fiber);
        }
    });
    EXPECT_LT(fired, milliseconds(50));
}

TEST_F(SimCpuTest, scales_topics_but_not_bytes_and_ignores_unmetered_work) {
    node.cpu().set_scale(400);
    Duration charged;
    node.cpu().set_on_turn([&](const std::string&, Duration cost) { charged = cost; });
    run_on(node, [](Fiber&) {
        count_work(&WorkCounts::entries, 25);
        compute_for_ms(3);
        const WorkScope unmetered(nullptr);
        compute_for_ms(1000);
    });
    EXPECT_EQ(charged, milliseconds(4));
}

TEST_F(SimCpuTest, a_restart_forgets_the_work_of_the_killed_process) {
    node.cpu().set_scale(1);
    run_on(node, [](Fiber&) { compute_for_ms(1500); });
    node.kill();
    node.restart();
    EXPECT_EQ(timer_fires_after(node, [](Fiber&) {}), milliseconds(10));
}

}  // namespace
}  // namespace mortar::sim::sim_cpu_test
