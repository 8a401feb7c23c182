// Finding, listing, describing and deleting groups.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

std::int32_t group_operations(const ClusterModel& model, std::size_t token,
                              const std::string& name) {
    if (model.users.contains(token))
        return model.acls.operations(model.users.at(token), acl::GROUP, name);
    std::int32_t operations = MAY_DESCRIBE | MAY_DESCRIBE_CONFIGS;
    if (!model.may_use_group(token, Need::MOVE, name)) return operations;
    if (model.may_all(token, Need::ADMINISTER, model.topics_of(name)))
        operations |= MAY_DELETE | MAY_ALTER_CONFIGS;
    return operations | MAY_READ;
}

namespace {

void describe_groups(Trial& trial, Route route, const DescribeGroupsRequest& request) {
    DescribeGroupsResponse predicted;
    for (const std::string& name : request.groups) {
        const Code error = trial.group_error(route, Need::SEE, name);
        const ModelGroup* group = trial.model.find_group(name);
        if (error != NO_ERROR) {
            predicted.groups.push_back({name, {error}});
        } else if (group == nullptr || group->modern) {
            predicted.groups.push_back(
                {name, {route.version >= 6 ? GROUP_ID_NOT_FOUND : NO_ERROR}, "Dead"});
        } else {
            predicted.groups.push_back(group->classic.describe(name));
        }
        if (request.wants_operations && predicted.groups.back().status.code == NO_ERROR)
            predicted.groups.back().operations = group_operations(trial.model, route.token, name);
    }
    auto seen = trial.talk.call(route, request);
    for (DescribeGroupsResponse::Group& group : seen.groups)
        std::ranges::sort(group.members, {}, &DescribeGroupsResponse::Member::member_id);
    trial.talk.compare(predicted, seen);
}

// Filters ignore case.
bool passes_filter(const std::vector<std::string>& filter, const std::string& value) {
    const auto lower = [](char letter) { return letter | ('a' - 'A'); };
    return filter.empty() || std::ranges::any_of(filter, [&](const std::string& wanted) {
               return std::ranges::equal(wanted, value, {}, lower, lower);
           });
}

Code predict_group_deletion(Trial& trial, Route route, const std::string& name) {
    if (const Code error = trial.group_error(route, Need::DELETE, name); error != NO_ERROR)
        return error;
    const ModelGroup* group = trial.model.find_group(name);
    if (group == nullptr) return GROUP_ID_NOT_FOUND;
    for (const auto& [where, offset] : group->offsets) {
        if (!trial.model.users.contains(route.token) &&
            !trial.model.may(route.token, Need::ADMINISTER, where.first))
            return GROUP_AUTHORIZATION_FAILED;
    }
    if (!group->is_empty()) return NON_EMPTY_GROUP;
    trial.model.groups.erase(name);
    return NO_ERROR;
}

}  // namespace

void step_find_coordinator(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::FIND_COORDINATOR);
    using enum FindCoordinatorRequest::KeyType;
    const auto request =
        as_sent(FindCoordinatorRequest{trial.draw_groups(),
                                       trial.one_of({GROUP, GROUP, GROUP, GROUP, TRANSACTION})},
                route);
    FindCoordinatorResponse predicted;
    for (const std::string& name : request.keys) {
        const bool is_of_group = request.key_type != TRANSACTION;
        if (!is_of_group && !trial.model.may_name_transaction(route.token, Need::SEE, name)) {
            predicted.coordinators.push_back({name, {TRANSACTIONAL_ID_AUTHORIZATION_FAILED}});
        } else if (is_of_group && !trial.model.may_name_group(route.token, Need::SEE, name)) {
            predicted.coordinators.push_back({name, {GROUP_AUTHORIZATION_FAILED}});
        } else {
            predicted.coordinators.push_back({name, {NO_ERROR}, trial.endpoint(trial.leader)});
        }
    }
    trial.talk.check(route, request, predicted);
}

void step_describe_groups(Trial& trial) {
    const Route route = trial.draw_route(api::DESCRIBE_GROUPS);
    describe_groups(trial, route, {trial.draw_groups(), trial.rng.one_in(2)});
}

void read_back_groups(Trial& trial) {
    clear_deadlines(trial);
    describe_groups(trial, trial.direct(api::DESCRIBE_GROUPS),
                    {{TRIAL_GROUPS.begin(), TRIAL_GROUPS.end()}});
    if (trial.has_modern_groups) read_back_modern_groups(trial);
}

void step_list_groups(Trial& trial) {
    const Route route = trial.draw_route(api::LIST_GROUPS);
    ListGroupsRequest request;
    while (trial.rng.one_in(2))
        request.states.emplace_back(trial.one_of(
            {"Stable", "stable", "EMPTY", "PreparingRebalance", "CompletingRebalance"}));
    if (trial.has_modern_groups && trial.rng.one_in(3))
        request.states.emplace_back(trial.one_of({"assigning", "Reconciling"}));
    while (trial.rng.one_in(3))
        request.types.emplace_back(trial.one_of({"Classic", "consumer"}));
    request = as_sent(request, route);
    const bool lists_all = route.broker == trial.leader && trial.model.may_monitor(route.token);
    ListGroupsResponse predicted;
    for (const auto& [name, group] : trial.model.groups) {
        const DescribeGroupsResponse::Group described = group.classic.describe(name);
        ListGroupsResponse::Group listed{name, described.protocol_type, described.state, "classic"};
        if (group.modern) listed = {name, "consumer", group.modern->state(), "consumer"};
        if ((lists_all || trial.group_error(route, Need::SEE, name) == NO_ERROR) &&
            passes_filter(request.states, listed.state) &&
            passes_filter(request.types, listed.type))
            predicted.groups.push_back(listed);
    }
    auto seen = trial.talk.call(route, request);
    std::ranges::sort(seen.groups, {}, &ListGroupsResponse::Group::name);
    trial.talk.compare(predicted, seen);
}

void step_delete_groups(Trial& trial) {
    const Route route = trial.draw_route(api::DELETE_GROUPS);
    const DeleteGroupsRequest request{trial.draw_groups()};
    const std::size_t count_before = trial.model.groups.size();
    DeleteGroupsResponse predicted;
    for (const std::string& name : request.groups)
        predicted.groups.push_back({name, {predict_group_deletion(trial, route, name)}});
    trial.talk.check(route, request, predicted);
    if (trial.model.groups.size() < count_before) trial.expect_synced();
}

}  // namespace mortar::sim::kafka_wire
