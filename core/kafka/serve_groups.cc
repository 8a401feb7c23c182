// The requests of a group's members, and those that list, describe and delete groups.
#include <set>

#include "core/kafka/call.h"
#include "core/kafka/group_rights.h"

namespace mortar::kafka {
namespace {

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
    TopicNames topics = coordinator.topics_of(request.group);
    const bool starts_group = topics.empty();
    topics.merge(subscription_of(request));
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

void describe_members(Call& call, const ConsumerGroup& group) {
    const Membership& membership = group.membership();
    const bool is_stable = group.state() == ConsumerGroup::State::STABLE;
    Writer& out = call.out;
    out.string(group.state_name());
    out.string(membership.protocol_type);
    out.string(is_stable ? membership.protocol : "");
    out.count(membership.members.size());
    for (const auto& [member_id, member] : membership.members) {
        out.string(member_id);
        if (call.version >= 4) out.nullable_string(member.instance_id);
        out.string(member.client_id);
        out.string("/" + member.host);
        out.bytes(is_stable ? member.metadata_for(membership.protocol) : ByteSpan());
        out.bytes(member.assignment);
    }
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

void serve(Call& call, const JoinGroupRequest& request) {
    auto [code, coordinator] =
        open_for_member(call, request.group, request.member.member_id, OffsetLog::Use::WRITE);
    if (code == Code::NONE && !may_join(call, request, *coordinator))
        code = Code::GROUP_AUTHORIZATION_FAILED;
    const JoinResult result =
        code == Code::NONE ? coordinator->join(call.fiber, request,
                                               {"", call.client_id, call.host, call.version >= 4,
                                                call.access.principal().permissions})
                           : JoinResult{code, std::string(request.member.member_id)};
    Writer& out = call.out;
    call.throttle_time_from(2);
    out.code(result.code);
    out.i32(result.generation);
    out.string(result.protocol);
    out.string(result.leader_id);
    out.string(result.member_id);
    out.count(result.members.size());
    for (const JoinResult::Member& member : result.members) {
        out.string(member.member_id);
        if (call.version >= 5) out.nullable_string(member.instance_id);
        out.bytes(member.metadata);
    }
}

void serve(Call& call, const SyncGroupRequest& request) {
    const auto [code, coordinator] =
        open_for_member(call, request.claim.group, request.claim.member.member_id);
    SyncResult result =
        code == Code::NONE ? coordinator->sync(call.fiber, request) : SyncResult{code};
    // The Java client takes that code as fatal here, and in a heartbeat.
    if (result.code == Code::COORDINATOR_LOAD_IN_PROGRESS)
        result.code = Code::COORDINATOR_NOT_AVAILABLE;
    call.throttle_time_from(1);
    call.out.code(result.code);
    call.out.bytes(result.assignment);
}

void serve(Call& call, const HeartbeatRequest& request) {
    auto [code, coordinator] =
        open_for_member(call, request.claim.group, request.claim.member.member_id);
    if (code == Code::COORDINATOR_LOAD_IN_PROGRESS) code = Code::COORDINATOR_NOT_AVAILABLE;
    call.throttle_time_from(1);
    call.out.code(code == Code::NONE ? coordinator->heartbeat(request.claim) : code);
}

void serve(Call& call, const LeaveGroupRequest& request) {
    const auto [code, coordinator] = open_for_member(call, request.group);
    const std::vector<Code> codes =
        code == Code::NONE ? coordinator->leave(request) : std::vector<Code>();
    call.throttle_time_from(1);
    if (call.version < 3) return call.out.code(codes.empty() ? code : codes.front());
    call.out.code(code);
    call.out.count(codes.size());
    for (std::size_t i = 0; i < codes.size(); ++i) {
        call.out.string(request.members[i].member_id);
        call.out.nullable_string(request.members[i].instance_id);
        call.out.code(codes[i]);
    }
}

void serve(Call& call, const DescribeGroupsRequest& request) {
    // Repeating the name of a large group must not multiply the response.
    const std::vector<std::string_view> names = distinct(request.groups);
    Writer& out = call.out;
    call.throttle_time_from(1);
    out.count(names.size());
    for (const std::string_view name : names) {
        const auto [code, coordinator] = call.open_group(name, Right::SEE);
        out.code(code);
        out.string(name);
        if (const ConsumerGroup* group = code == Code::NONE ? coordinator->find(name) : nullptr) {
            describe_members(call, *group);
        } else {
            out.string(code == Code::NONE ? "Dead" : "");
            out.string("");
            out.string("");
            out.count(0);
        }
        if (call.version >= 3) out.i32(OPERATIONS_OMITTED);
    }
}

void serve(Call& call, const ListGroupsRequest& request) {
    auto [code, coordinator] = call.open_coordinator(OffsetLog::Use::READ);
    std::vector<const Coordinator::Groups::value_type*> groups;
    if (code == Code::NONE) {
        std::set<std::string> states;
        for (const std::string_view state : request.states)
            states.insert(lower_case(state));
        for (const auto& group : coordinator->groups()) {
            if (!states.empty() && !states.contains(lower_case(group.second.group.state_name())))
                continue;
            if (call.has_group_right(Right::SEE, group.first, *coordinator))
                groups.push_back(&group);
        }
    } else if (code == Code::NOT_COORDINATOR) {
        // Clients ask every node and merge the lists.
        const NodeId self = call.node.config.node_id;
        code = call.node.leader().value_or(self) != self ? Code::NONE
                                                         : Code::COORDINATOR_NOT_AVAILABLE;
    }
    call.throttle_time_from(1);
    call.out.code(code);
    call.out.count(groups.size());
    for (const auto* group : groups) {
        call.out.string(group->first);
        call.out.string(group->second.group.membership().protocol_type);
        if (call.version >= 4) call.out.string(group->second.group.state_name());
        call.out.no_tags();
    }
}

void serve(Call& call, const DeleteGroupsRequest& request) {
    const std::vector<std::string_view> names = distinct(request.groups);
    call.out.throttle_time();
    call.out.count(names.size());
    for (const std::string_view name : names) {
        call.out.string(name);
        call.out.code(delete_group(call, name));
    }
}

}  // namespace mortar::kafka
