// The requests of a group's members, and those that list, describe and delete groups.
#include <set>

#include "core/kafka/server/group_access.h"
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/shares/share_queues.h"

namespace mortar::kafka {
namespace {

Call::OpenedGroup open_for_member(const Call& call, std::string_view group,
                                  std::string_view member_id = {},
                                  CoordinatorLog::Use use = CoordinatorLog::Use::READ) {
    if (group.empty()) return {Code::INVALID_GROUP_ID};
    return call.open_group(group, Right::CONSUME, use, member_id);
}

std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& each : lower)
        each = each >= 'A' && each <= 'Z' ? static_cast<char>(each - 'A' + 'a') : each;
    return lower;
}

// It ignores case, and an empty list lets everything pass.
auto filter_of(const std::vector<std::string_view>& values) {
    std::set<std::string> wanted;
    for (const std::string_view value : values)
        wanted.insert(lower_case(value));
    return [wanted = std::move(wanted)](std::string_view value) {
        return wanted.empty() || wanted.contains(lower_case(value));
    };
}

DescribeGroupsResponse::Group describe_named_group(const Call& call, std::string_view name,
                                                   bool wants_operations) {
    const auto [code, coordinator] = call.open_group(name, Right::SEE);
    DescribeGroupsResponse::Group described{std::string(name), {code}};
    if (code != Code::NONE) return described;
    const ClassicGroup* group = coordinator->groups().find_classic(name);
    described.state = group == nullptr ? "Dead" : group->summary().state;
    if (group == nullptr && call.version >= 6) {
        described.status = {Code::GROUP_ID_NOT_FOUND, "there is no classic group of that name"};
    } else if (wants_operations) {
        described.operations = operations_on_group(call, name, *coordinator);
    }
    if (group == nullptr) return described;
    const Membership& membership = group->membership();
    const bool is_stable = group->state() == ClassicGroup::State::STABLE;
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

Code delete_share_group(Call& call, std::string_view name) {
    const Catalog& catalog = call.node.catalog();
    for (const ConsumerGroup* queue : catalog.share_queues(name)) {
        if (call.user() == nullptr &&
            !call.require(Right::DELETE, catalog.find_topic(queue->topic_id)->name))
            return Code::GROUP_AUTHORIZATION_FAILED;
    }
    call.access.audit_start("delete Kafka group", name);
    const Result<void> deleted =
        call.node.terms.current()->share_queues->remove_group(call.fiber, std::string(name));
    if (deleted.is(ErrorCode::GROUP_EXISTS_MISMATCH)) return Code::NON_EMPTY_GROUP;
    if (deleted.is(ErrorCode::UNKNOWN_GROUP)) return Code::GROUP_ID_NOT_FOUND;
    if (deleted.ok()) call.access.audit("delete Kafka group", name, nullptr);
    return coordinator_code(deleted);
}

Code delete_group(Call& call, std::string_view name) {
    const auto [code, coordinator] = call.open_group(name, Right::DELETE);
    if (code != Code::NONE) return code;
    if (coordinator->groups().find_share(name) != nullptr) return delete_share_group(call, name);
    // A token has that right through the topics.
    if (const Offsets* offsets =
            call.user() == nullptr ? coordinator->groups().offsets_of(name) : nullptr) {
        for (const auto& offset : *offsets) {
            const Topic* topic = topic_of(offset, call.node.catalog());
            if (topic != nullptr && !call.require(Right::DELETE, topic->name))
                return Code::GROUP_AUTHORIZATION_FAILED;
        }
    }
    // Any consumer may name groups that do not exist, and must not fill the log with them.
    if (coordinator->groups().find(name) == coordinator->groups().end())
        return Code::GROUP_ID_NOT_FOUND;
    call.access.audit_start("delete Kafka group", name);
    const Code deleted = coordinator->offsets().delete_group(call.fiber, name);
    if (deleted == Code::NONE) call.access.audit("delete Kafka group", name, nullptr);
    return deleted;
}

}  // namespace

JoinGroupResponse serve(Call& call, const JoinGroupRequest& request) {
    auto [code, coordinator] =
        open_for_member(call, request.group, request.member.member_id, CoordinatorLog::Use::WRITE);
    if (code == Code::NONE &&
        !may_join(call, request.group, subscription_of(request), *coordinator))
        code = Code::GROUP_AUTHORIZATION_FAILED;
    if (code != Code::NONE) return {code, std::string(request.member.member_id)};
    return coordinator->members().join(call.fiber, request,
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
    SyncGroupResponse result = code == Code::NONE ? coordinator->members().sync(call.fiber, request)
                                                  : SyncGroupResponse{code};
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
    if (code == Code::NONE) code = coordinator->members().heartbeat(request.claim);
    if (code == Code::NONE) call.member_of = request.claim.group;
    return {code};
}

LeaveGroupResponse serve(Call& call, const LeaveGroupRequest& request) {
    const auto [code, coordinator] = open_for_member(call, request.group);
    const bool is_modern =
        code == Code::NONE && coordinator->groups().find_modern(request.group) != nullptr;
    const std::vector<Code> codes =
        code == Code::NONE ? coordinator->members().leave(request) : std::vector<Code>();
    call.member_of = "";
    // The last member's departure is stored, and in a modern group each one.
    // Otherwise a new leader would bring it back, and refuse to move or delete the group.
    if (std::ranges::count(codes, Code::NONE) > 0 &&
        (is_modern || coordinator->groups().find_protocol(request.group)->is_empty())) {
        const Code departed = coordinator->groups().wait_until_saved(call.fiber, request.group);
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
    const std::vector<std::string_view> names = distinct(request.groups);
    DescribeGroupsResponse response;
    response.groups.reserve(names.size());
    for (const std::string_view name : names)
        response.groups.push_back(describe_named_group(call, name, request.wants_operations));
    return response;
}

ListGroupsResponse serve(Call& call, const ListGroupsRequest& request) {
    auto [code, coordinator] = call.open_coordinator(CoordinatorLog::Use::READ);
    std::vector<ListGroupsResponse::Group> groups;
    if (code == Code::NONE) {
        const auto has_state = filter_of(request.states);
        const auto has_type = filter_of(request.types);
        for (const auto& group : coordinator->groups().all()) {
            const GroupProtocol::Summary summary = group.second.group->summary();
            if (!has_state(summary.state) || !has_type(summary.type)) continue;
            if (call.access.may(Right::SEE, ResourceKind::CLUSTER) ||
                call.has_group_right(Right::SEE, group.first, *coordinator))
                groups.push_back({group.first, std::string(summary.protocol_type),
                                  std::string(summary.state), std::string(summary.type)});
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
    for (const std::string_view name : names) {
        call.node.env.scheduler.yield_if_due(call.fiber);
        response.groups.push_back({std::string(name), {delete_group(call, name)}});
    }
    return response;
}

}  // namespace mortar::kafka
