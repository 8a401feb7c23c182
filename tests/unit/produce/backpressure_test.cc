#include <gtest/gtest.h>

#include "core/produce/append_queue.h"
#include "core/produce/commit_window.h"
#include "tests/unit/produce/fakes.h"

namespace mortar::backpressure_test {

constexpr std::uint64_t MEBIBYTE = 1U << 20;

// Keeps the window full for some rounds, and returns the last latency.
Duration saturate(CommitWindow& window, Duration unloaded, std::uint64_t bytes_per_second) {
    Duration latency;
    for (int round = 0; round < 30; ++round) {
        const std::uint64_t load = window.bytes();
        latency =
            unloaded + milliseconds(static_cast<std::int64_t>(load * 1000 / bytes_per_second));
        window.on_committed({latency, 1000, load, load});
    }
    return latency;
}

TEST(CommitWindow, follows_the_bandwidth_down_and_up) {
    CommitWindow window;
    for (const std::uint64_t mebibytes : {60U, 2U, 12U}) {
        const Duration latency = saturate(window, milliseconds(5), mebibytes * MEBIBYTE);
        EXPECT_GE(latency, milliseconds(450));
        EXPECT_LE(latency, milliseconds(1050));
    }
}

TEST(CommitWindow, opens_fully_when_a_smaller_one_would_not_be_faster) {
    CommitWindow window;
    for (const Duration sync : {milliseconds(1), milliseconds(2200)}) {
        saturate(window, sync, 1000 * MEBIBYTE);
        EXPECT_EQ(window.bytes(), CommitWindow::BYTES_MAX);
    }
}

// Returns the bytes that have passed, by the size of the requests.
std::map<std::uint64_t, std::uint64_t> compete(bool tries_to_pass) {
    testing::FakeWorld world;
    std::uint64_t load = 1;
    AppendQueue queue(world.clock, [&load](std::uint64_t ahead, std::uint64_t) {
        return load + ahead == 0 ? AppendQueue::Room::FREE : AppendQueue::Room::WINDOW_FULL;
    });
    std::map<std::uint64_t, std::uint64_t> passed;
    for (const std::uint64_t bytes : {100'000U, 1'000U}) {
        world.scheduler.spawn("connection", [&, bytes](Fiber& fiber) {
            while ((tries_to_pass && queue.try_pass({bytes})) ||
                   queue.wait(fiber, {bytes}, [] { return NEVER; }).ok()) {
                load += bytes;
                passed[bytes] += bytes;
            }
        });
    }
    world.pass(milliseconds(1));
    for (int commit = 0; commit < 303; ++commit) {
        load = 0;
        queue.on_room();
        world.pass(milliseconds(1));
    }
    world.scheduler.kill_all();
    return passed;
}

TEST(AppendQueue, gives_equal_bytes_to_small_and_large_requests) {
    for (const bool tries_to_pass : {true, false}) {
        auto passed = compete(tries_to_pass);
        EXPECT_EQ(passed[1'000], 300'000U) << tries_to_pass;
        EXPECT_EQ(passed[100'000], 300'000U) << tries_to_pass;
    }
}

}  // namespace mortar::backpressure_test
