// Limits on elapsed time hold only on an idle machine. A test that has one checks it only when it
// runs as a benchmark (tests/benchmarks.cmake), which sets MORTAR_CHECK_SPEED.
#pragma once

#include <gtest/gtest.h>

#include <cstdlib>

namespace mortar::testing {

inline void expect_speed(bool is_fast_enough, const char* limit) {
    if (std::getenv("MORTAR_CHECK_SPEED") == nullptr) return;
    EXPECT_TRUE(is_fast_enough) << "speed limit missed: " << limit;
}

}  // namespace mortar::testing

#define MORTAR_EXPECT_SPEED(condition) ::mortar::testing::expect_speed((condition), #condition)
