// Creating, listing and deleting ACLs, on any node.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

AclResource draw_acl_resource(Trial& trial) {
    const std::int8_t type = trial.one_of({acl::TOPIC, acl::TOPIC, acl::TOPIC, acl::GROUP,
                                           acl::GROUP, acl::CLUSTER, acl::TRANSACTIONAL_ID});
    if (type == acl::CLUSTER) return {type, acl::CLUSTER_NAME};
    if (trial.rng.one_in(3)) return {type, "*"};
    const AclPatternType pattern = trial.one_of({acl::LITERAL, acl::PREFIXED});
    if (trial.rng.one_in(8))
        return {type, trial.one_of({"*", "a.*", "a.0", "A", "1", "b", "g"}), pattern};
    std::string name = type == acl::TOPIC ? trial.any_of(TRIAL_TOPICS) : trial.any_of(TRIAL_GROUPS);
    if (pattern == acl::PREFIXED) name.resize(1 + trial.rng.below(name.size()));
    return {type, name, pattern};
}

AclBinding draw_binding(Trial& trial) {
    const AclResource resource = draw_acl_resource(trial);
    AclEntry entry{"User:" + (trial.rng.one_in(8) ? "*" : trial.any_of(trial.model.users).second),
                   "*", acl::ALL, acl::ALLOW};
    if (!trial.rng.one_in(12)) entry.operation = trial.any_of(operations_on(resource.type));
    // Members need several of these at once.
    if (trial.rng.one_in(8)) entry.operation = acl::READ;
    if (trial.rng.one_in(6)) entry.permission = acl::DENY;
    if (trial.rng.one_in(5))
        entry.host = trial.one_of({USER_HOST, USER_HOST, "192.0.2.1", "192.0.2.100"});
    return {resource, entry};
}

AclBinding draw_refused_binding(Trial& trial) {
    std::vector<AclBinding> choices(10, draw_binding(trial));
    choices[0].resource.type = acl::DELEGATION_TOKEN;
    choices[1].resource = {acl::CLUSTER, "other"};
    choices[2].resource.name = trial.one_of({std::string(), std::string(256, 'n')});
    choices[3].resource.pattern = trial.one_of({AclPatternType::ANY, acl::MATCH});
    choices[4].entry.principal = trial.one_of({"u", "User:", "Group:u"});
    choices[5].entry.principal = "User:ANONYMOUS";
    choices[6].entry.principal = "User:token1";
    choices[7].entry.host = trial.one_of({"", "example.com", "192.0.2.0/24", "192.0.2.010"});
    choices[8].entry.operation = trial.one_of({acl::ANY, acl::CREATE_TOKENS});
    choices[9].entry.permission = AclPermission::ANY;
    return trial.any_of(choices);
}

AclFilter filter_for(const AclBinding& binding) {
    const auto& [resource, entry] = binding;
    return {resource.type, resource.name,   resource.pattern, entry.principal,
            entry.host,    entry.operation, entry.permission};
}

AclFilter draw_filter(Trial& trial) {
    const std::set<AclBinding>& known = trial.model.acls.bindings;
    AclFilter filter = filter_for(known.empty() ? draw_binding(trial) : trial.any_of(known));
    if (trial.rng.one_in(2)) filter.type = acl::ANY;
    if (trial.rng.one_in(2)) filter.pattern = AclPatternType::ANY;
    if (trial.rng.one_in(2)) filter.operation = acl::ANY;
    if (trial.rng.one_in(2)) filter.permission = AclPermission::ANY;
    for (NullableString* field : {&filter.name, &filter.principal, &filter.host}) {
        if (trial.rng.one_in(2)) field->reset();
    }
    if (trial.rng.one_in(3)) filter.pattern = acl::MATCH;
    return filter;
}

void describe_acls(Trial& trial, Route route, const AclFilter& filter) {
    DescribeAclsResponse predicted{{trial.model.cluster_error(route.token, acl::DESCRIBE)}};
    for (const auto& [resource, entry] : trial.model.acls.select(filter)) {
        if (predicted.status.code != NO_ERROR) break;
        if (predicted.resources.empty() || predicted.resources.back().resource != resource)
            predicted.resources.push_back({resource});
        predicted.resources.back().entries.push_back(entry);
    }
    auto seen = trial.talk.call(route, filter);
    std::ranges::sort(seen.resources, {}, &DescribeAclsResponse::Listed::resource);
    for (DescribeAclsResponse::Listed& listed : seen.resources)
        std::ranges::sort(listed.entries);
    trial.talk.compare(predicted, seen);
}

void create_acls(Trial& trial, Route route, const std::vector<AclBinding>& bindings) {
    const Code error = trial.model.cluster_error(route.token, acl::ALTER);
    CreateAclsRequest request;
    CreateAclsResponse predicted;
    for (const AclBinding& binding : bindings) {
        if (trial.rng.one_in(12)) {
            request.bindings.push_back(draw_refused_binding(trial));
            predicted.results.push_back({error == NO_ERROR ? INVALID_REQUEST : error});
        }
        request.bindings.push_back(binding);
        predicted.results.push_back({error});
        if (error == NO_ERROR) trial.model.acls.bindings.insert(binding);
    }
    trial.talk.check(route, request, predicted);
    if (error == NO_ERROR) trial.expect_synced();
    follow_rights_change(trial);
    read_back_acls(trial);
}

void delete_acls(Trial& trial, Route route, const std::vector<AclFilter>& filters) {
    const Code error = trial.model.cluster_error(route.token, acl::ALTER);
    const AclModel before = trial.model.acls;
    DeleteAclsResponse predicted;
    for (const AclFilter& filter : filters) {
        predicted.results.push_back({{error}});
        if (error != NO_ERROR) continue;
        for (const AclBinding& binding : before.select(filter)) {
            predicted.results.back().matches.push_back({binding});
            trial.model.acls.bindings.erase(binding);
        }
    }
    auto seen = trial.talk.call(route, DeleteAclsRequest{filters});
    for (DeleteAclsResponse::Filtered& result : seen.results)
        std::ranges::sort(result.matches, {}, &DeleteAclsResponse::Match::binding);
    trial.talk.compare(predicted, seen);
    if (before.bindings != trial.model.acls.bindings) trial.expect_synced();
    follow_rights_change(trial);
    read_back_acls(trial);
}

std::vector<AclBinding> draw_bindings(Trial& trial, std::size_t count) {
    std::vector<AclBinding> bindings(count);
    std::ranges::generate(bindings, [&trial] { return draw_binding(trial); });
    return bindings;
}

}  // namespace

// This also brings the followers up to date, which FindCoordinator, for one, does not wait for.
void read_back_acls(Trial& trial) {
    for (std::size_t broker = 0; broker < trial.cluster.brokers().size(); ++broker)
        describe_acls(trial, {0, broker, api::DESCRIBE_ACLS.version_max}, every_acl());
}

void step_describe_acls(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::DESCRIBE_ACLS);
    describe_acls(trial, route, draw_filter(trial));
}

void step_create_acls(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::CREATE_ACLS);
    create_acls(trial, route, draw_bindings(trial, 1 + trial.rng.below(8)));
}

void step_delete_acls(Trial& trial) {
    constexpr std::size_t ATOMIC_DELETION_COUNT_MAX = 32;
    Route route = trial.draw_route_to_any(api::DELETE_ACLS);
    std::vector<AclFilter> filters{draw_filter(trial)};
    if (trial.rng.one_in(2)) filters.push_back(draw_filter(trial));
    std::size_t match_count = 0;
    for (const AclFilter& filter : filters)
        match_count += trial.model.acls.select(filter).size();
    // A user may lose its own right halfway through more, and the model does not know which ACLs are left then.
    if (match_count > ATOMIC_DELETION_COUNT_MAX && trial.model.users.contains(route.token))
        route.token = 0;
    delete_acls(trial, route, filters);
}

// So many that a user may do about half of what it asks, and that they need several mutations.
void step_replace_acls(Trial& trial) {
    delete_acls(trial, trial.direct(api::DELETE_ACLS), {every_acl()});
    clear_deadlines(trial);
    create_acls(trial, trial.direct(api::CREATE_ACLS),
                draw_bindings(trial, 30 + trial.rng.below(50)));
}

void step_describe_broker(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::DESCRIBE_CONFIGS);
    const std::string node = std::to_string(trial.endpoint(route.broker).node_id);
    const Code error = trial.model.cluster_error(route.token, acl::DESCRIBE_CONFIGS);
    const auto seen =
        trial.talk.call(route, DescribeConfigsRequest{{{ResourceType::BROKER, node}}}).resources;
    trial.talk.expect(seen.size() == 1 && seen[0].result.status.code == error &&
                          seen[0].configs.empty() == (error != NO_ERROR),
                      "a broker's settings need DescribeConfigs on the cluster");
}

void step_deny_a_waiting_fetch(Trial& trial) {
    const auto& [token, user] = trial.any_of(trial.model.users);
    const TopicPartition partition{trial.any_of(TRIAL_TOPICS), 0};
    if (trial.model.partition_error(token, Need::CONSUME, partition) != NO_ERROR) return;
    FetchRequest request{.wait_ms_max = 200, .bytes_min = 1, .bytes_max = 1'000};
    add_partition(request.topics, partition.first,
                  {0, trial.model.partition(partition).end(), 1'000});
    const ExchangePtr poll =
        trial.talk.send({token, trial.leader, api::FETCH.version_max}, request);
    trial.cluster.wait(milliseconds(5));
    const AclBinding denial{{acl::TOPIC, partition.first},
                            {"User:" + user, "*", acl::READ, acl::DENY}};
    create_acls(trial, trial.direct(api::CREATE_ACLS), {denial});
    produce_to(trial, trial.direct(api::PRODUCE), {partition});
    pass_time(trial, milliseconds(request.wait_ms_max));
    FetchResponse predicted;
    add_partition(predicted.topics, partition.first, {0, TOPIC_AUTHORIZATION_FAILED});
    trial.talk.compare(predicted, trial.talk.receive<FetchRequest>(*poll));
    delete_acls(trial, trial.direct(api::DELETE_ACLS), {filter_for(denial)});
}

}  // namespace mortar::sim::kafka_wire
