#include "sim/run/supervisor.h"

#include <gtest/gtest.h>

#include "io-sim/stack_pool.h"

namespace mortar::sim::supervisor_test {
namespace {

TEST(BrokerExit, is_excused_only_by_the_error_that_its_disk_injected_since_its_start) {
    HeapStackPool stacks;
    SimWorld world(1, stacks);
    SimNode& node = world.add_node("broker");
    node.disk().faults().fails = [](const DiskOperation&) { return true; };
    Result<void> removed;
    node.scheduler().spawn("test", [&](Fiber& fiber) { removed = node.disk().remove(fiber, "a"); });
    world.run_for(seconds(1));
    const Error error = removed.error();
    const InjectedErrors& injected = node.disk().injected_errors();

    EXPECT_TRUE(is_injected(error, injected));
    EXPECT_FALSE(is_injected(make_error(ErrorCode::INTERNAL, error.detail), injected));
    EXPECT_FALSE(is_injected(make_error(ErrorCode::IO_ERROR, "remove of b"), injected));
    EXPECT_FALSE(is_injected(make_error(ErrorCode::NO_SPACE), injected));
    EXPECT_FALSE(is_injected(error, world.add_node("other").disk().injected_errors()));
    node.kill();
    node.restart();
    EXPECT_FALSE(is_injected(error, injected));
}

}  // namespace
}  // namespace mortar::sim::supervisor_test
