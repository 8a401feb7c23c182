// Runs a client's independent changes of the metadata in several fibers, so that they are committed in groups.
// It begins with the caller's fiber, and adds one whenever a change was committed quickly. A fiber whose change took long ends.
// So the changes of all clients together wait for about a second at most, however slow the disks are.
// Suspends:  both functions, until every change that they started has ended.
// Invariant: changes start in their order.
#pragma once

#include <functional>

#include "core/env/env.h"

namespace mortar {

inline constexpr std::size_t OVERLAPPING_CHANGE_COUNT_MAX = 128;

// run_next takes the next change before it first suspends, and returns whether it has committed anything.
void overlap_changes(Fiber& fiber, Env& env, const std::function<bool()>& has_next,
                     const std::function<bool(Fiber&)>& run_next);

// The same for a list. Every index is visited, even if the fiber is cancelled.
void overlap_changes(Fiber& fiber, Env& env, std::size_t count,
                     const std::function<bool(Fiber&, std::size_t index)>& run);

}  // namespace mortar
