#include "core/deliver/latency_window.h"

#include <gtest/gtest.h>

namespace mortar::latency_window_test {
namespace {

TEST(LatencyWindow, holds_what_came_in_the_last_minute) {
    LatencyWindow window;
    const MonoTime start = MonoTime{} + seconds(1'000);
    EXPECT_EQ(window.last_minute(start).count(), 0u);
    window.add(start, milliseconds(900));
    for (int i = 1; i <= 54; ++i)
        window.add(start + seconds(i), milliseconds(10));
    EXPECT_EQ(window.last_minute(start + seconds(54)).count(), 55u);
    EXPECT_EQ(window.last_minute(start + seconds(54)).max_ns(), 900'000'000u);
    EXPECT_EQ(window.last_minute(start + seconds(60)).max_ns(), 10'000'000u);
    EXPECT_EQ(window.last_minute(start + seconds(114)).count(), 0u);
    // The place of a slice that is over is taken by the next one.
    window.add(start + seconds(60), milliseconds(30));
    EXPECT_EQ(window.last_minute(start + seconds(60)).max_ns(), 30'000'000u);
    EXPECT_EQ(window.last_minute(start + seconds(60)).count(), 51u);
}

}  // namespace
}  // namespace mortar::latency_window_test
