#include "core/retention/idle_groups.h"

#include <algorithm>
#include <utility>

namespace mortar {

IdleGroups::Found IdleGroups::find(const Catalog& catalog, TopicId topic_id) {
    Found found;
    if (hold_time_ == Duration{}) return found;
    const MonoTime now = clock_.now();
    auto& empty = empty_[topic_id];
    const auto before = std::exchange(empty, {});
    for (const GroupId group_id : catalog.groups_of(topic_id)) {
        const ConsumerGroup& group = *catalog.find_group(group_id);
        if (!group.members.empty()) continue;
        const std::pair key(group.created_by, group_id);
        const auto known = before.find(key);
        const bool has_stayed_empty =
            known != before.end() && known->second.membership_epoch == group.membership_epoch;
        const MonoTime since = has_stayed_empty ? known->second.since : now;
        empty[key] = {group.membership_epoch, since};
        if (now >= since + hold_time_) {
            found.groups.push_back(group_id);
        } else {
            found.next_at = std::min(found.next_at, since + hold_time_);
        }
    }
    std::ranges::sort(found.groups);
    return found;
}

}  // namespace mortar
