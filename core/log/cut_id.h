// The order of a log's cut ids. Each is a random step after the one before, so recovery can tell a checkpoint that is ahead of the
// manifest, as after an interrupted truncation, from an old copy. Earlier releases drew unrelated ids, which only 0 precedes.
#pragma once

#include <algorithm>
#include <cstdint>

namespace mortar {

inline constexpr std::uint64_t CUT_ID_STEP_MIN = std::uint64_t{1} << 24;
// Half a million steps or more. One pair of unrelated ids in a million is as close.
inline constexpr std::uint64_t CUT_ID_DISTANCE_MAX = std::uint64_t{1} << 44;

// Never 0, which means that a log was not truncated.
constexpr std::uint64_t next_cut_id(std::uint64_t previous, std::uint64_t random) {
    return std::max<std::uint64_t>(previous + CUT_ID_STEP_MIN + random % CUT_ID_STEP_MIN, 1);
}

constexpr bool is_earlier_cut_id(std::uint64_t cut_id, std::uint64_t other) {
    if (cut_id == 0 || other == 0) return other != 0;
    const std::uint64_t distance = other - cut_id;  // may wrap around
    return distance >= CUT_ID_STEP_MIN && distance <= CUT_ID_DISTANCE_MAX;
}

}  // namespace mortar
