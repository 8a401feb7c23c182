// StageHistogram counts how long one stage of a message's path took, in the few fixed buckets that /metrics exports.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

#include "core/env/clock.h"

namespace mortar {

struct StageHistogram {
    // Inclusive. One more bucket holds the rest.
    static constexpr std::array UPPER_BOUNDS = {
        microseconds(100),  microseconds(250), microseconds(500), milliseconds(1),
        microseconds(2500), milliseconds(5),   milliseconds(10),  milliseconds(25),
        milliseconds(50),   milliseconds(100), milliseconds(250), seconds(1)};

    void add(Duration time) {
        const auto* bound = std::ranges::lower_bound(UPPER_BOUNDS, time);
        ++counts[static_cast<std::size_t>(bound - UPPER_BOUNDS.data())];
        sum_us += static_cast<std::uint64_t>(time.to_us());
    }

    std::array<std::uint64_t, UPPER_BOUNDS.size() + 1> counts{};
    std::uint64_t sum_us = 0;
};

}  // namespace mortar
