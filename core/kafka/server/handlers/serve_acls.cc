// DescribeAcls, CreateAcls and DeleteAcls. Clients send them to any node.
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/user_rights.h"

namespace mortar::kafka {
namespace {

// A mutation's call shares a channel with heartbeats.
constexpr std::size_t ACLS_IN_A_MUTATION = 32;

AclPatternType pattern_type_of(const Acl& acl) {
    return acl.is_prefix ? AclPatternType::PREFIXED : AclPatternType::LITERAL;
}

AclPermission permission_of(const Acl& acl) {
    return acl.is_denial ? AclPermission::DENY : AclPermission::ALLOW;
}

// Nothing for another type of principal.
NullableString user_of_principal(std::string_view principal) {
    if (!principal.starts_with(USER_PRINCIPAL_PREFIX)) return std::nullopt;
    return principal.substr(USER_PRINCIPAL_PREFIX.size());
}

AclBinding binding_of(const Acl& acl) {
    return {{static_cast<std::int8_t>(acl.kind), acl.name, pattern_type_of(acl)},
            {std::string(USER_PRINCIPAL_PREFIX) + acl.user, acl.host,
             static_cast<std::int8_t>(acl.right), permission_of(acl)}};
}

Result<Acl> parse_binding(const AclBinding& binding, const Catalog& catalog) {
    const auto& [resource, entry] = binding;
    const NullableString user = user_of_principal(entry.principal);
    if (!user) return make_error(ErrorCode::INVALID_ARGUMENT, "a principal is User:NAME or User:*");
    Acl acl{std::string(*user),
            static_cast<ResourceKind>(resource.type),
            resource.pattern == AclPatternType::PREFIXED,
            resource.name,
            static_cast<Right>(entry.operation),
            entry.permission == AclPermission::DENY,
            entry.host};
    if (resource.pattern != pattern_type_of(acl) || entry.permission != permission_of(acl))
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "an ACL is LITERAL or PREFIXED, and ALLOW or DENY");
    MORTAR_TRY(catalog.validate(AclsChanged{false, {acl}}));
    return acl;
}

Status acl_status(const Error& error) {
    if (error.code == ErrorCode::NOT_AUTHORIZED)
        return {Code::CLUSTER_AUTHORIZATION_FAILED, error.detail};
    if (error.code == ErrorCode::INVALID_ARGUMENT || error.code == ErrorCode::MUTATION_NOT_PACKABLE)
        return {Code::INVALID_REQUEST, error.detail};
    return controller_status(error);
}

Status check_acl_filter(const AclFilter& filter) {
    if (filter.type >= ACL_ANY && filter.operation >= ACL_ANY &&
        filter.pattern >= AclPatternType::ANY && filter.pattern <= AclPatternType::PREFIXED &&
        filter.permission >= AclPermission::ANY && filter.permission <= AclPermission::ALLOW)
        return {};
    return {Code::INVALID_REQUEST, "the filter has an unknown type or operation"};
}

bool filter_selects(const AclFilter& filter, const Acl& acl) {
    if (filter.type != ACL_ANY && static_cast<ResourceKind>(filter.type) != acl.kind) return false;
    if (filter.operation != ACL_ANY && static_cast<Right>(filter.operation) != acl.right)
        return false;
    if (filter.permission != AclPermission::ANY && filter.permission != permission_of(acl))
        return false;
    if (filter.principal && user_of_principal(*filter.principal) != acl.user) return false;
    if (filter.host && *filter.host != acl.host) return false;
    if (filter.pattern == AclPatternType::MATCH) return !filter.name || acl.covers(*filter.name);
    if (filter.pattern != AclPatternType::ANY && filter.pattern != pattern_type_of(acl))
        return false;
    return !filter.name || *filter.name == acl.name;
}

using AclOutcomes = std::map<Acl, Status, AclTable::Order>;

Status commit_acl_batch(Call& call, const AclsChanged& batch) {
    const char* action = batch.is_removal ? "delete ACL" : "create ACL";
    for (const Acl& acl : batch.acls)
        call.access.audit_start(action, acl.to_string());
    const Result<CallOutcome> changed =
        call.node.controller.change(call.fiber, call.requester, batch);
    for (const Acl& acl : batch.acls)
        call.access.audit(action, acl.to_string(), changed.ok() ? nullptr : &changed.error());
    return changed.ok() ? Status() : acl_status(changed.error());
}

// What takes rights away comes first, and nothing follows a failure. So no user ever has a right that it has neither before nor
// after the whole request.
void commit_acls(Call& call, bool is_removal, AclOutcomes& outcomes) {
    std::vector<const Acl*> ordered;
    for (const bool is_denial : {!is_removal, is_removal}) {
        // An ACL on the cluster may end the caller's own right to go on, so those follow the others.
        for (const bool is_on_cluster : {false, true}) {
            for (const auto& [acl, outcome] : outcomes) {
                if (acl.is_denial == is_denial &&
                    (acl.kind == ResourceKind::CLUSTER) == is_on_cluster)
                    ordered.push_back(&acl);
            }
        }
    }
    Status status;
    for (auto next = ordered.begin(); next != ordered.end();) {
        AclsChanged batch{is_removal};
        for (; next != ordered.end() && batch.acls.size() < ACLS_IN_A_MUTATION; ++next)
            batch.acls.push_back(**next);
        if (status.ok()) status = commit_acl_batch(call, batch);
        for (const Acl& acl : batch.acls)
            outcomes.at(acl) = status;
    }
}

}  // namespace

DescribeAclsResponse serve(Call& call, const DescribeAclsRequest& request) {
    if (!call.catch_up_or_close()) return {};
    DescribeAclsResponse response{call.require_on_cluster(Right::SEE, "list ACLs")};
    if (response.status.ok()) response.status = check_acl_filter(request);
    if (!response.status.ok()) return response;
    std::map<AclTable::Key, std::size_t> places;
    for (const Acl& acl : call.node.catalog().acls().all()) {
        if (!filter_selects(request, acl)) continue;
        AclBinding binding = binding_of(acl);
        const auto [place, is_new] =
            places.try_emplace({"", acl.kind, acl.is_prefix, acl.name}, response.resources.size());
        if (is_new) response.resources.push_back({std::move(binding.resource)});
        response.resources[place->second].entries.push_back(std::move(binding.entry));
    }
    return response;
}

CreateAclsResponse serve(Call& call, const CreateAclsRequest& request) {
    if (!call.catch_up_or_close()) return {};
    const Status allowed = call.require_on_cluster(Right::ALTER, "create ACLs");
    CreateAclsResponse response{std::vector(request.bindings.size(), allowed)};
    if (!allowed.ok()) return response;
    AclOutcomes outcomes;
    std::vector<std::pair<std::size_t, const Status*>> accepted;
    for (std::size_t i = 0; i < request.bindings.size(); ++i) {
        const Result<Acl> acl = parse_binding(request.bindings[i], call.node.catalog());
        if (acl.ok()) {
            accepted.emplace_back(i, &outcomes[*acl]);
        } else {
            response.results[i] = acl_status(acl.error());
        }
        call.node.env.scheduler.yield_if_due(call.fiber);
    }
    commit_acls(call, false, outcomes);
    for (const auto& [index, outcome] : accepted)
        response.results[index] = *outcome;
    return response;
}

DeleteAclsResponse serve(Call& call, const DeleteAclsRequest& request) {
    if (!call.catch_up_or_close()) return {};
    const Status allowed = call.require_on_cluster(Right::ALTER, "delete ACLs");
    const auto refuse_all = [&request](const Status& status) {
        return DeleteAclsResponse{
            std::vector(request.filters.size(), DeleteAclsResponse::Filtered{status})};
    };
    if (!allowed.ok()) return refuse_all(allowed);
    DeleteAclsResponse response;
    AclOutcomes outcomes;
    std::vector<std::pair<std::size_t, AclOutcomes::iterator>> matches;
    for (std::size_t i = 0; i < request.filters.size(); ++i) {
        response.results.push_back({check_acl_filter(request.filters[i])});
        for (const Acl& acl : call.node.catalog().acls().all()) {
            if (filter_selects(request.filters[i], acl))
                matches.emplace_back(i, outcomes.try_emplace(acl).first);
        }
        if (matches.size() > ACL_COUNT_MAX)
            return refuse_all({Code::INVALID_REQUEST, "the filters have more than 32768 matches"});
        call.node.env.scheduler.yield_if_due(call.fiber);
    }
    commit_acls(call, true, outcomes);
    for (const auto& [index, match] : matches)
        response.results[index].matches.push_back({binding_of(match->first), match->second});
    return response;
}

}  // namespace mortar::kafka
