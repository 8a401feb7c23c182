#include "core/kafka/group_rights.h"

#include <algorithm>

namespace mortar::kafka {

bool reserves_group(const Permissions& permissions, std::string_view group) {
    if (permissions.user != nullptr) return permissions.covers_group(group);
    return !permissions.groups.empty() && std::ranges::count(permissions.groups, "*") == 0 &&
           permissions.covers_group(group);
}

bool may_consume_all(const Permissions& permissions, const TopicNames& topics) {
    return std::ranges::all_of(
        topics, [&](const std::string& topic) { return permissions.may_consume(topic); });
}

bool may_use_group(const Permissions& permissions, std::string_view group, GroupTopics& groups) {
    if (permissions.user != nullptr) return true;
    const auto is_usable = [&](const std::string& topic) {
        return permissions.may_use_group(group, topic);
    };
    const TopicNames topics = groups.topics_of(group);
    if (std::ranges::all_of(topics, is_usable)) return true;
    return (reserves_group(permissions, group) || std::ranges::any_of(topics, is_usable)) &&
           std::ranges::all_of(groups.subscribed_by(group), is_usable);
}

bool may_add_topics(const Permissions& permissions, std::string_view group,
                    const TopicNames& current, const TopicNames& added) {
    return std::ranges::includes(current, added) || reserves_group(permissions, group) ||
           std::ranges::all_of(current, [&](const std::string& topic) {
               return permissions.may_use_group(group, topic);
           });
}

bool may_start_group(const Permissions& permissions, std::string_view group,
                     const TopicNames& topics, const TokenTable& tokens) {
    if (reserves_group(permissions, group)) return true;
    bool is_reserved = false;
    for (const auto& [token_id, token] : tokens.all()) {
        const Permissions& owner = token.grant.permissions;
        if (owner.consume.empty() || !reserves_group(owner, group)) continue;
        if (!topics.empty() && may_consume_all(owner, topics)) return true;
        is_reserved = true;
    }
    return !is_reserved;
}

}  // namespace mortar::kafka
