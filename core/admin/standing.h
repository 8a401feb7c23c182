// What a node itself is to its cluster, as /healthz, /readyz, /stats and /metrics name it.
#pragma once

#include <cstdint>
#include <string_view>

namespace mortar {

// A node that is leaving still votes.
enum class Standing : std::uint8_t { VOTER, LEARNER, JOINING, REMOVED };

std::string_view standing_name(Standing standing);

inline bool is_outside_cluster(Standing standing) {
    return standing == Standing::JOINING || standing == Standing::REMOVED;
}

}  // namespace mortar
