// The rare events at which the nemesis midway strikes. Most runs have too few of them for an ambush to be there.
#pragma once

#include <string_view>

namespace mortar::sim {

inline constexpr std::string_view MIDWAY_EVENTS[] = {
    "members: a step begins",
    "dead letter: several are appended",
    "import: a promotion is proposed",
    "object storage: an expired object is deleted",
    "object storage: a missing object is uploaded again",
};

}  // namespace mortar::sim
