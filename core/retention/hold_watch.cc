#include "core/retention/hold_watch.h"

#include <algorithm>
#include <utility>

#include "core/base/shell_word.h"

namespace mortar {
namespace {

// A look goes through all groups of the topic.
constexpr Duration HOLD_LOOK_INTERVAL = seconds(5);

std::string deletion_command(std::string_view group) {
    std::string command = "mortarmq groups delete --yes ";
    if (group.ends_with(KAFKA_GROUP_SUFFIX)) {
        group.remove_suffix(KAFKA_GROUP_SUFFIX.size());
        command += "--kafka ";
    }
    if (group.starts_with('-')) command += "-- ";
    return command + quote_for_shell(group);
}

}  // namespace

MonoTime HoldWatch::check(const Topic& topic, const RetentionGoal& goal) {
    WatchedTopic& watched = topics_[topic.topic_id];
    const MonoTime now = env_.clock.now();
    // A report ends as soon as its cause does.
    const bool has_report = std::ranges::any_of(
        watched.groups, [](const auto& each) { return each.second.is_reported; });
    if (now < watched.next_look_at && !has_report) return watched.next_look_at;
    std::map<std::string, Watched> before = std::exchange(watched.groups, {});
    for (const auto& [group, holder] : holds_.holders(topic, goal))
        update(topic, group, watched.groups[group] = before[group], holder);
    watched.next_look_at = now + HOLD_LOOK_INTERVAL;
    return watched.groups.empty() ? NEVER : watched.next_look_at;
}

void HoldWatch::update(const Topic& topic, const std::string& group, Watched& watched,
                       const RetentionHolds::Holder& holder) {
    const MonoTime now = env_.clock.now();
    const bool has_moved = std::exchange(watched.holder, holder).position != holder.position;
    watched.still_since = has_moved ? now : std::min(watched.still_since, now);
    watched.beyond_limit_since =
        holder.exceeds_limit ? std::min(watched.beyond_limit_since, now) : NEVER;
    const bool is_due = watched.beyond_limit_since <= now - LIMIT_GRACE ||
                        watched.still_since <= now - STANDSTILL_GRACE;
    if (std::exchange(watched.is_reported, is_due) || !is_due) return;
    env_.log.warn("group_holds_topic",
                  {{"topic", topic.name},
                   {"group", group},
                   {"messages", std::to_string(holder.message_count)},
                   {"remedy", "let the group catch up, or stop its consumers and run: " +
                                  deletion_command(group)}});
}

std::vector<HoldingGroup> HoldWatch::reported(const Catalog& catalog) const {
    std::vector<HoldingGroup> groups;
    for (const auto& [topic_id, of_topic] : topics_) {
        for (const auto& [group, watched] : of_topic.groups) {
            const Topic* topic = watched.is_reported ? catalog.find_topic(topic_id) : nullptr;
            if (topic == nullptr) continue;
            if (groups.size() == HOLDING_GROUP_COUNT_MAX) return groups;
            groups.push_back(
                {topic->name, group, watched.holder.message_count, deletion_command(group)});
        }
    }
    return groups;
}

}  // namespace mortar
