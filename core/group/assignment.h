// assignment: who should own what: a pure function of members, partitions and who owned them before.
// Shape:     members ascending and distinct; owners one a partition, 0 = nobody (before) - after it every partition has an
//            owner unless there are no members.
// Invariant: balanced within one; moves the fewest partitions that balance allows; the same input gives the same owners.
// Source:    design 5 (assignment), core-concepts 12.
#pragma once

#include <span>
#include <vector>

#include "core/base/ids.h"

namespace mortar {

inline constexpr MemberId NO_MEMBER{0};

std::vector<MemberId> assign(std::span<const MemberId> members, std::span<const MemberId> previous);
// limits: for each member, how many of the first partitions it can own. Each range between two limits is balanced by itself,
// among the members that can own it, and has no owner if there is none.
std::vector<MemberId> assign_within(std::span<const MemberId> members,
                                    std::span<const std::size_t> limits,
                                    std::span<const MemberId> previous);

}  // namespace mortar
