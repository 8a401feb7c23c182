// The broker confirms a rejection before it has written the dead letter, and settles the message afterwards. These functions tell
// from a group's positions whether such a move can be in progress.
// Suspends: both.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/client/queries.h"
#include "tools/programs/cli/cli.h"

namespace mortar::cli {

// False only if each unsettled message of these groups is in a consumer's hands. A backlog looks the same as a move.
bool may_be_moving(Fiber& fiber, const client::QueryContext& context,
                   const std::vector<std::string>& groups);

// Returns once the group has settled each partition up to its sequence, at the context's deadline, or if the broker cannot tell.
void wait_until_settled(Fiber& fiber, const client::QueryContext& context, const std::string& group,
                        const std::map<PartitionIndex, Sequence>& last_sequences);

inline constexpr Duration MOVE_POLL = milliseconds(20);

}  // namespace mortar::cli
