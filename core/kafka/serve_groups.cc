// The requests of a group's members, and those that list, describe and delete groups.
#include <set>

#include "core/kafka/group_rights.h"
#include "core/kafka/handlers.h"
#include "core/kafka/operations.h"

namespace mortar::kafka {
namespace {

constexpr std::string_view CLASSIC_GROUP_TYPE = "classic";

Call::OpenedGroup open_for_member(const Call& call, std::string_view group,
                                  std::string_view member_id = {},
                                  OffsetLog::Use use = OffsetLog::Use::READ) {
    if (group.empty()) return {Code::INVALID_GROUP_ID};
    return call.open_group(group, Right::CONSUME, use, member_id);
}

// Administering a topic is not enough for a member, which takes partitions from the others.
bool may_join(const Call& call, const JoinGroupRequest& request, Coordinator& coordinator) {
    const Permissions* permissions = call.access.permissions();
    if (permissions == nullptr) return true;
    const TopicNames current = coordinator.topics_of(request.group);
    const bool starts_group = current.empty();
    TopicNames topics = subscription_of(request);
    const bool ignores_offsets =
        !topics.empty() && may_add_topics(*permissions, request.group, current, topics);
    topics.merge(ignores_offsets ? coordinator.topics().subscribed_by(request.group)
                                 : TopicNames(current));
    const bool is_reserved = starts_group && !may_start_group(*permissions, request.group, topics,
                                                              call.node.catalog().tokens());
    return call.access.require(!is_reserved, "start reserved group", request.group).ok() &&
           call.access
               .require(may_consume_all(*permissions, topics), "consume all topics of group",
                        request.group)
               .ok();
}

std::vector<std::string_view> distinct(std::vector<std::string_view> names) {
    std::set<std::string_view> seen;
    std::erase_if(names, [&seen](std::string_view name) { return !seen.insert(name).second; });
    return names;
}

std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& each : lower)
        each = each >= 'A' && each <= 'Z' ? static_cast<char>(each - 'A' + 'a') : each;
    return lower;
}

// A bit for each of Kafka's ACL operations, for a client that may see the group.
std::int32_t operations_on_group(const Call& call, std::string_view name,
                                 Coordinator& coordinator) {
    const bool may_use = call.has_group_right(Right::CONSUME, name, coordinator);
    const bool administers = std::ranges::all_of(
        coordinator.topics_of(name),
        [&call](const std::string& topic) { return call.has_right(Right::ADMINISTER, topic); });
    return group_operations(may_use, may_use && administers);
}

DescribeGroupsResponse::Group describe_named_group(const Call& call, std::string_view name,
                                                   bool wants_operations) {
    const auto [code, coordinator] = call.open_group(name, Right::SEE);
    DescribeGroupsResponse::Group described{std::string(name), {code}};
    if (code != Code::NONE) return described;
    const ConsumerGroup* group = coordinator->find(name);
    described.state = group == nullptr ? "Dead" : group->state_name();
    if (group == nullptr && call.version >= 6) {
        described.status = {Code::GROUP_ID_NOT_FOUND, "there is no group of that name"};
    } else if (wants_operations) {
        described.operations = operations_on_group(call, name, *coordinator);
    }
    if (group == nullptr) return described;
    const Membership& membership = group->membership();
    const bool is_stable = group->state() == ConsumerGroup::State::STABLE;
    described.protocol_type = membership.protocol_type;
    if (is_stable) described.protocol = membership.protocol;
    for (const auto& [member_id, member] : membership.members) {
        const ByteSpan metadata = is_stable ? member.metadata_for(membership.protocol) : ByteSpan();
        described.members.push_back(
            {member_id, member.instance_id, member.client_id, "/" + member.host,
             ByteVector(metadata.begin(), metadata.end()), member.assignment});
    }
    return described;
}

Code delete_group(Call& call, std::string_view name) {
    const auto [code, coordinator] = call.open_group(name, Right::CONSUME);
    if (code != Code::NONE) return code;
    if (const Offsets* offsets = coordinator->offsets_of(name)) {
        for (const auto& offset : *offsets) {
            const Topic* topic = topic_of(offset, call.node.catalog());
            if (topic != nullptr && !call.require(Right::ADMINISTER, topic->name))
                return Code::GROUP_AUTHORIZATION_FAILED;
        }
    }
    const Code deleted = coordinator->delete_group(call.fiber, name);
    if (deleted == Code::NONE) call.access.audit("delete Kafka group", name, nullptr);
    return deleted;
}

}  // namespace

JoinGroupResponse serve(Call& call, const JoinGroupRequest& request) {
    auto [code, coordinator] =
        open_for_member(call, request.group, request.member.member_id, OffsetLog::Use::WRITE);
    if (code == Code::NONE && !may_join(call, request, *coordinator))
        code = Code::GROUP_AUTHORIZATION_FAILED;
    if (code != Code::NONE) return {code, std::string(request.member.member_id)};
    return coordinator->join(call.fiber, request,
                             {.new_member_id = "",
                              .client_id = call.client_id,
                              .host = call.host,
                              .takes_id_first = call.version >= 4,
                              .permissions = call.access.principal().permissions,
                              .can_skip_assignment = call.version >= 9},
                             call.access.principal().token_id.value);
}

SyncGroupResponse serve(Call& call, const SyncGroupRequest& request) {
    if (call.version >= 5 && (!request.protocol_type || !request.protocol))
        return {Code::INCONSISTENT_GROUP_PROTOCOL};
    const auto [code, coordinator] =
        open_for_member(call, request.claim.group, request.claim.member.member_id);
    SyncGroupResponse result =
        code == Code::NONE ? coordinator->sync(call.fiber, request) : SyncGroupResponse{code};
    if (result.code == Code::NONE) call.member_of = request.claim.group;
    // The Java client takes that code as fatal here, and in a heartbeat.
    if (result.code == Code::COORDINATOR_LOAD_IN_PROGRESS)
        result.code = Code::COORDINATOR_NOT_AVAILABLE;
    return result;
}

HeartbeatResponse serve(Call& call, const HeartbeatRequest& request) {
    auto [code, coordinator] =
        open_for_member(call, request.claim.group, request.claim.member.member_id);
    if (code == Code::COORDINATOR_LOAD_IN_PROGRESS) code = Code::COORDINATOR_NOT_AVAILABLE;
    if (code == Code::NONE) code = coordinator->heartbeat(request.claim);
    if (code == Code::NONE) call.member_of = request.claim.group;
    return {code};
}

LeaveGroupResponse serve(Call& call, const LeaveGroupRequest& request) {
    const auto [code, coordinator] = open_for_member(call, request.group);
    const std::vector<Code> codes =
        code == Code::NONE ? coordinator->leave(request) : std::vector<Code>();
    call.member_of = "";
    // The last member's departure is stored. Otherwise a new leader would bring it back, and refuse to move or delete the group.
    if (std::ranges::count(codes, Code::NONE) > 0 &&
        coordinator->find(request.group)->state() == ConsumerGroup::State::EMPTY) {
        const Code departed = coordinator->wait_until_committed(call.fiber);
        if (departed != Code::NONE) return {departed};
    }
    LeaveGroupResponse response{code};
    response.members.reserve(codes.size());
    for (std::size_t i = 0; i < codes.size(); ++i) {
        const MemberName& member = request.members[i];
        response.members.push_back({std::string(member.member_id),
                                    std::optional<std::string>(member.instance_id), codes[i]});
    }
    return response;
}

DescribeGroupsResponse serve(Call& call, const DescribeGroupsRequest& request) {
    // Repeating the name of a large group must not multiply the response.
    const std::vector<std::string_view> names = distinct(request.groups);
    DescribeGroupsResponse response;
    response.groups.reserve(names.size());
    for (const std::string_view name : names)
        response.groups.push_back(describe_named_group(call, name, request.wants_operations));
    return response;
}

ListGroupsResponse serve(Call& call, const ListGroupsRequest& request) {
    auto [code, coordinator] = call.open_coordinator(OffsetLog::Use::READ);
    std::vector<ListGroupsResponse::Group> groups;
    const bool wants_classic =
        request.types.empty() ||
        std::ranges::count(request.types, CLASSIC_GROUP_TYPE, lower_case) > 0;
    if (code == Code::NONE && wants_classic) {
        std::set<std::string> states;
        for (const std::string_view state : request.states)
            states.insert(lower_case(state));
        for (const auto& group : coordinator->groups()) {
            if (!states.empty() && !states.contains(lower_case(group.second.group.state_name())))
                continue;
            if (call.has_group_right(Right::SEE, group.first, *coordinator))
                groups.push_back({group.first, group.second.group.membership().protocol_type,
                                  std::string(group.second.group.state_name()),
                                  std::string(CLASSIC_GROUP_TYPE)});
        }
    } else if (code == Code::NOT_COORDINATOR) {
        // Clients ask every node and merge the lists.
        const NodeId self = call.node.config.node_id;
        code = call.node.leader().value_or(self) != self ? Code::NONE
                                                         : Code::COORDINATOR_NOT_AVAILABLE;
    }
    return {code, std::move(groups)};
}

DeleteGroupsResponse serve(Call& call, const DeleteGroupsRequest& request) {
    const std::vector<std::string_view> names = distinct(request.groups);
    DeleteGroupsResponse response;
    response.groups.reserve(names.size());
    for (const std::string_view name : names)
        response.groups.push_back({std::string(name), {delete_group(call, name)}});
    return response;
}

}  // namespace mortar::kafka
