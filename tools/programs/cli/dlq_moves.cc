#include "tools/programs/cli/dlq_moves.h"

#include <algorithm>

namespace mortar::cli {

bool may_be_moving(Fiber& fiber, const client::QueryContext& context,
                   const std::vector<std::string>& groups) {
    const auto has_waiting_messages = [](const wire::CursorDescription& cursor) {
        return cursor.lag > cursor.in_flight;
    };
    for (const std::string& name : groups) {
        const auto group = client::describe_group(fiber, context, name);
        if (group.is(ErrorCode::UNKNOWN_GROUP)) continue;
        if (!group.ok() || std::ranges::any_of(group->partitions, has_waiting_messages))
            return true;
    }
    return false;
}

void wait_until_settled(Fiber& fiber, const client::QueryContext& context, const std::string& group,
                        const std::map<PartitionIndex, Sequence>& last_sequences) {
    const Clock& clock = context.env.clock;
    while (clock.now() < context.deadline) {
        const auto described = client::describe_group(fiber, context, group);
        if (!described.ok()) return;
        const auto is_settled = [&cursors = described->partitions](const auto& last) {
            return last.first.value >= cursors.size() ||
                   cursors[last.first.value].next_seq > last.second;
        };
        if (std::ranges::all_of(last_sequences, is_settled)) return;
        if (!context.env.scheduler.sleep_until(fiber, clock.now() + MOVE_POLL).ok()) return;
    }
}

}  // namespace mortar::cli
