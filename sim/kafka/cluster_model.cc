#include "sim/kafka/cluster_model.h"

#include <algorithm>
#include <array>

namespace mortar::sim::kafka_wire {

namespace {

bool any_matches(const Permissions::Patterns& patterns, const std::string& name) {
    return std::ranges::any_of(patterns, [&name](const std::string& pattern) {
        const std::size_t star = pattern.find('*');
        return name.substr(0, star) == pattern.substr(0, star);
    });
}

bool reserves(const Permissions& rights, const std::string& group) {
    return any_matches(rights.groups, group) && !any_matches(rights.groups, "");
}

std::int8_t acl_operation(Need need) {
    constexpr std::array BY_NEED = {
        acl::DESCRIBE, acl::DESCRIBE_CONFIGS, acl::WRITE,  acl::READ,  acl::READ,
        acl::ALL,      acl::CREATE,           acl::DELETE, acl::ALTER, acl::ALTER_CONFIGS};
    return BY_NEED.at(static_cast<std::size_t>(need));
}

}  // namespace

std::int64_t ModelPartition::stable() const {
    std::int64_t oldest = end();
    for (const auto& [producer_id, offsets] : open)
        oldest = std::min(oldest, *offsets.begin());
    return std::max(start, oldest);
}

bool ModelTopic::has_policy(const std::string& policy) const {
    const auto found = settings.find("cleanup.policy");
    return found == settings.end() ? policy == "delete"
                                   : found->second.find(policy) != std::string::npos;
}

bool ModelGroup::is_empty() const {
    return modern ? modern->members().empty() : classic.phase() == ClassicGroup::Phase::EMPTY;
}

Code ModelGroup::heartbeat(const MemberClaim& claim, MonoTime now) {
    return modern ? modern->heartbeat(claim, now) : classic.heartbeat(claim, now);
}

Code ModelGroup::leave(const MemberName& name, MonoTime now) {
    return modern ? modern->leave(name) : classic.leave(name, now);
}

void ModelGroup::settle_protocol(MonoTime now) {
    if (const auto generation = modern ? modern->hand_back() : std::nullopt) {
        classic.replace(*generation, now);
        modern.reset();
    }
}

Names ModelGroup::subscriptions() const {
    if (modern) return modern->subscriptions();
    Names names;
    for (const auto& [id, member] : classic.current().members)
        names.merge(topics_in(member.request));
    return names;
}

const Permissions& ClusterModel::rights_of(std::size_t token) const {
    return (tokens.contains(token) ? tokens : revoked_tokens).at(token);
}

bool ClusterModel::may(std::size_t token, Need need, const std::string& topic) const {
    if (users.contains(token))
        return acls.allows(users.at(token), acl_operation(need), acl::TOPIC, topic) ||
               (need == Need::CREATE && may_on_cluster(token, acl::CREATE));
    const Permissions& rights = rights_of(token);
    const bool publishes = any_matches(rights.publish, topic);
    const bool consumes = any_matches(rights.consume, topic);
    const bool administers = any_matches(rights.administer, topic);
    if (need == Need::PUBLISH) return publishes;
    if (need == Need::CONSUME) return consumes;
    if (need >= Need::ADMINISTER) return administers;
    return consumes || administers || (need != Need::MOVE && (publishes || rights.monitor));
}

bool ClusterModel::may_all(std::size_t token, Need need, const Names& names) const {
    return std::ranges::all_of(names,
                               [&](const std::string& topic) { return may(token, need, topic); });
}

bool ClusterModel::may_name_group(std::size_t token, Need need, const std::string& group) const {
    if (users.contains(token))
        return acls.allows(users.at(token), acl_operation(need), acl::GROUP, group);
    const Permissions& rights = tokens.at(token);
    if (need == Need::SEE && rights.monitor) return true;
    if (rights.consume.empty() && rights.administer.empty()) return false;
    return is_administrator(token) || is_open_to(token, acl::GROUP, group);
}

bool ClusterModel::is_reserved(std::int8_t type, const std::string& name) const {
    return acls.reserves(type, name) || std::ranges::any_of(tokens, [&](const auto& each) {
               const Permissions& owner = each.second;
               return reserves(owner, name) &&
                      !(type == acl::GROUP ? owner.consume : owner.publish).empty();
           });
}

bool ClusterModel::is_open_to(std::size_t token, std::int8_t type, const std::string& name) const {
    const Permissions& rights = tokens.at(token);
    if (token == 0 || reserves(rights, name)) return true;
    return (rights.groups.empty() || any_matches(rights.groups, "")) && !is_reserved(type, name);
}

bool ClusterModel::may_use_group(std::size_t token, Need need, const std::string& group) const {
    return may_use_topics_of(token, need, group) &&
           worker_group_error(token, need, group) == NO_ERROR;
}

bool ClusterModel::has_workers(const std::string& group) const {
    const auto found = groups.find(group);
    return found != groups.end() && !found->second.modern && !found->second.is_empty() &&
           found->second.classic.current().protocol_type != "consumer";
}

bool ClusterModel::has_reserved(std::size_t token, const std::string& group) const {
    return reserves(rights_of(token), group);
}

Code ClusterModel::worker_group_error(std::size_t token, Need need,
                                      const std::string& group) const {
    if (!has_workers(group) || users.contains(token) || has_reserved(token, group) ||
        may(token, Need::MOVE, "") || (need == Need::SEE && tokens.at(token).monitor))
        return NO_ERROR;
    bool are_all_identified = true;
    for (const auto& [id, member] : groups.at(group).classic.current().members) {
        are_all_identified = are_all_identified && member.is_identified;
        const Permissions& other = rights_of(member.token);
        Names patterns(other.consume.begin(), other.consume.end());
        patterns.insert(other.administer.begin(), other.administer.end());
        if (!users.contains(member.token) && may_all(token, Need::MOVE, patterns)) return NO_ERROR;
    }
    return are_all_identified ? GROUP_AUTHORIZATION_FAILED : COORDINATOR_NOT_AVAILABLE;
}

bool ClusterModel::may_use_topics_of(std::size_t token, Need need, const std::string& group) const {
    if (need == Need::SEE && tokens.at(token).monitor) return true;
    if (!may_name_group(token, need, group)) return false;
    const Names names = topics_of(group);
    if (names.empty() || users.contains(token)) return true;
    const bool has_one = std::ranges::any_of(
        names, [&](const std::string& topic) { return may(token, Need::MOVE, topic); });
    return (has_one || reserves(tokens.at(token), group)) &&
           may_all(token, Need::MOVE, groups.at(group).subscriptions());
}

bool ClusterModel::may_use_name(std::size_t token, const std::string& group) const {
    if (token == 0 || has_reserved(token, group)) return true;
    if (users.contains(token) && may_name_group(token, Need::MOVE, group)) return true;
    return !is_reserved(acl::GROUP, group);
}

void ClusterModel::expel_intruders(const std::string& name, MonoTime now) {
    ModelGroup& group = groups.at(name);
    group.classic.expel_if(
        [&](const ClassicGroup::Member& member) { return !may_use_name(member.token, name); }, now);
    if (!group.modern) return;
    Names intruders;
    for (const auto& [id, member] : group.modern->members()) {
        if (!may_use_name(member.admitted_as.value_or(0), name)) intruders.insert(id);
    }
    for (const std::string& id : intruders)
        group.modern->leave({id});
    if (!intruders.empty()) group.settle_protocol(now);
}

bool ClusterModel::may_add_topics(std::size_t token, const std::string& group,
                                  const Names& names) const {
    if (users.contains(token)) return true;
    const Names present = topics_of(group);
    return std::ranges::includes(present, names) || reserves(tokens.at(token), group) ||
           may_all(token, Need::MOVE, present);
}

bool ClusterModel::may_join(std::size_t token, const std::string& group,
                            const Names& subscription) const {
    if (users.contains(token)) return true;
    if (!may_all(token, Need::CONSUME, subscription) || !may_use_name(token, group)) return false;
    if (may_all(token, Need::CONSUME, topics_of(group))) return true;
    return !subscription.empty() && may_add_topics(token, group, subscription) &&
           may_all(token, Need::CONSUME, groups.at(group).subscriptions());
}

bool ClusterModel::may_name_transaction(std::size_t token, Need need, const std::string& id) const {
    if (users.contains(token))
        return acls.allows(users.at(token), acl_operation(need), acl::TRANSACTIONAL_ID, id);
    const Permissions& rights = tokens.at(token);
    if (need == Need::SEE && may_monitor(token)) return true;
    return !rights.publish.empty() && is_open_to(token, acl::TRANSACTIONAL_ID, id);
}

// Only "*" matches the empty name.
bool ClusterModel::is_administrator(std::size_t token) const {
    if (users.contains(token)) return may_on_cluster(token, acl::ALTER);
    const Permissions::Patterns& names = tokens.at(token).groups;
    return may(token, Need::ADMINISTER, "") && (names.empty() || any_matches(names, ""));
}

bool ClusterModel::may_on_cluster(std::size_t token, std::int8_t operation) const {
    if (users.contains(token))
        return acls.allows(users.at(token), operation, acl::CLUSTER, acl::CLUSTER_NAME);
    if (operation == acl::IDEMPOTENT_WRITE) return !tokens.at(token).publish.empty();
    return is_administrator(token) || operation == acl::DESCRIBE_CONFIGS ||
           (operation == acl::DESCRIBE && tokens.at(token).monitor);
}

Names ClusterModel::topics_of(const std::string& group) const {
    const auto found = groups.find(group);
    if (found == groups.end()) return {};
    Names names = found->second.subscriptions();
    for (const auto& [where, offset] : found->second.offsets)
        names.insert(where.first);
    return names;
}

Code ClusterModel::topic_error(std::size_t token, Need need, const std::string& topic,
                               bool is_by_id) const {
    if (is_by_id && !topics.contains(topic)) return UNKNOWN_TOPIC_ID;
    if (!may(token, need, topic)) return TOPIC_AUTHORIZATION_FAILED;
    return topics.contains(topic) ? NO_ERROR : UNKNOWN_TOPIC_OR_PARTITION;
}

Code ClusterModel::partition_error(std::size_t token, Need need, const TopicPartition& partition,
                                   bool is_by_id) const {
    const auto& [topic, index] = partition;
    if (const Code error = topic_error(token, need, topic, is_by_id); error != NO_ERROR)
        return error;
    return index >= 0 && index < std::ssize(topics.at(topic).partitions)
               ? NO_ERROR
               : UNKNOWN_TOPIC_OR_PARTITION;
}

ModelPartition& ClusterModel::partition(const TopicPartition& which) {
    return topics.at(which.first).partitions.at(static_cast<std::size_t>(which.second));
}

ModelGroup* ClusterModel::find_group(const std::string& name) {
    const auto found = groups.find(name);
    return found == groups.end() ? nullptr : &found->second;
}

ModelGroup& ClusterModel::find_or_add_group(const std::string& name) {
    return groups.try_emplace(name, ModelGroup{{rules, outbox}}).first->second;
}

ModernGroup* ClusterModel::find_modern(const std::string& name) {
    ModelGroup* group = find_group(name);
    return group != nullptr && group->modern ? &*group->modern : nullptr;
}

const ModernGroup::Member* ClusterModel::find_modern_member(const MemberClaim& claim) {
    const ModernGroup* group = find_modern(claim.group);
    return group != nullptr && group->members().contains(claim.member.member_id)
               ? &group->members().at(claim.member.member_id)
               : nullptr;
}

ConsumerGroupHeartbeatResponse ClusterModel::beat(const ConsumerGroupHeartbeatRequest& request,
                                                  const ModernGroup::Interest& interest,
                                                  const ModernGroup::Arrival& arrival) {
    const std::string& name = request.group;
    if (ModernGroup* modern = find_modern(name)) {
        auto response = modern->beat(request, interest, arrival);
        groups.at(name).settle_protocol(arrival.at);
        return response;
    }
    if (request.member_epoch != JOIN_EPOCH) return {{UNKNOWN_MEMBER_ID}};
    ModernGroup modern(rules, [this](const std::string& topic) {
        return topics.contains(topic)
                   ? static_cast<std::int32_t>(topics.at(topic).partitions.size())
                   : 0;
    });
    if (groups.contains(name) && !modern.take_over(groups.at(name).classic.current(), arrival.at))
        return {{GROUP_ID_NOT_FOUND}};
    auto response = modern.beat(request, interest, arrival);
    if (response.status.code != NO_ERROR) return response;
    ModelGroup& group = find_or_add_group(name);
    group.classic.replace({}, arrival.at);
    group.modern = std::move(modern);
    return response;
}

MonoTime ClusterModel::next_deadline() const {
    MonoTime next = NEVER;
    for (const auto& [name, group] : groups)
        next = std::min(
            next, group.modern ? group.modern->next_deadline() : group.classic.next_deadline());
    return next;
}

void ClusterModel::reach_deadline() {
    const MonoTime next = next_deadline();
    for (auto& [name, group] : groups) {
        if (group.classic.next_deadline() == next) group.classic.reach_deadline();
        if (group.modern && group.modern->next_deadline() == next) group.modern->reach_deadline();
        group.settle_protocol(next);
    }
}

void ClusterModel::reload_groups(MonoTime now) {
    std::erase_if(groups, [](const auto& each) {
        return !each.second.has_committed && !each.second.classic.is_stored();
    });
    for (auto& [name, group] : groups) {
        group.classic.reload(now);
        if (group.modern) group.modern->reload(now);
    }
}

}  // namespace mortar::sim::kafka_wire
