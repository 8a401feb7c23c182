#include "core/kafka/groups/modern_targets.h"

namespace mortar::kafka {
namespace {

// Static members come first, by instance id, so that their ranges outlast their member ids.
std::vector<ModernMember*> in_assignment_order(ModernMembership& membership) {
    std::map<std::pair<bool, std::string_view>, ModernMember*> ranked;
    for (auto& [member_id, member] : membership.members)
        ranked[{!member.instance_id, member.instance_id ? *member.instance_id : member_id}] =
            &member;
    std::vector<ModernMember*> members;
    members.reserve(ranked.size());
    for (const auto& [rank, member] : ranked)
        members.push_back(member);
    return members;
}

std::vector<AssignedTopic> topics_to_assign(const std::vector<ModernMember*>& members,
                                            const Catalog& catalog) {
    std::map<std::string_view, std::vector<std::size_t>> subscribers;
    for (std::size_t index = 0; index < members.size(); ++index) {
        const auto& [names, pattern] = members[index]->subscription;
        for (const std::string& name : names)
            subscribers[name].push_back(index);
        for (const std::string& name : pattern.matches) {
            if (!names.contains(name)) subscribers[name].push_back(index);
        }
    }
    std::vector<AssignedTopic> topics;
    for (auto& [name, indexes] : subscribers) {
        if (const Topic* topic = topic_named(name, catalog))
            topics.push_back({topic->topic_id, topic->partition_count, std::move(indexes)});
    }
    return topics;
}

}  // namespace

TopicNames topics_subscribed_in(const ModernMembership& membership) {
    TopicNames topics;
    const Subscription* previous = nullptr;  // most members subscribe alike
    for (const auto& [member_id, member] : membership.members) {
        if (previous == nullptr || *previous != member.subscription)
            topics.merge(member.subscription.native_names());
        previous = &member.subscription;
    }
    return topics;
}

Assignor preferred_assignor(const ModernMembership& membership) {
    const auto votes_for = [&membership](Assignor assignor) {
        return std::ranges::count(membership.members, assignor,
                                  [](const auto& each) { return each.second.assignor; });
    };
    return votes_for(Assignor::RANGE) > votes_for(Assignor::UNIFORM) ? Assignor::RANGE
                                                                     : Assignor::UNIFORM;
}

bool targets_cover_topics(const ModernMembership& membership, const Catalog& catalog) {
    std::map<TopicId, std::size_t> existing;
    for (const std::string& name : topics_subscribed_in(membership)) {
        if (const Topic* topic = catalog.find_topic(name))
            existing[topic->topic_id] = topic->partition_count;
    }
    std::map<TopicId, std::size_t> covered;
    for (const auto& [member_id, member] : membership.members) {
        for (const PartitionKey key : member.target)
            ++covered[key.topic_id];
    }
    return covered == existing;
}

void compute_targets(ModernMembership& membership, const Catalog& catalog) {
    const std::vector<ModernMember*> members = in_assignment_order(membership);
    MORTAR_ASSERT(members.size() == membership.members.size());
    std::vector<PartitionSet> targets;
    targets.reserve(members.size());
    for (ModernMember* member : members)
        targets.push_back(std::move(member->target));
    targets = assign_partitions(preferred_assignor(membership), topics_to_assign(members, catalog),
                                targets);
    for (std::size_t index = 0; index < members.size(); ++index)
        members[index]->target = std::move(targets[index]);
    membership.assignment_epoch = membership.group_epoch;
    MORTAR_ASSERT(targets_cover_topics(membership, catalog));
}

}  // namespace mortar::kafka
