#include "core/import/login_import.h"

#include <algorithm>

namespace mortar {
namespace {

// Even with the longest names, they fit in a mutation.
constexpr std::size_t IMPORTED_ACLS_PER_MUTATION = 32;

// A number that is too large stays invalid.
Acl acl_from(const wire::ImportedAcl& given) {
    const auto narrow = [](std::uint16_t number) {
        return static_cast<std::uint8_t>(std::min<std::uint16_t>(number, UINT8_MAX));
    };
    return {given.user,
            ResourceKind{narrow(given.resource_type)},
            given.is_prefix,
            given.name,
            Right{narrow(given.operation)},
            given.is_denial,
            given.host};
}

Result<void> add_acls(Fiber& fiber, MetadataLog& metadata, Caller& caller,
                      std::span<const Acl> acls) {
    for (const Acl& acl : acls)
        caller.audit_start("create ACL", acl.to_string());
    const Result<MutationId> added =
        metadata.propose(fiber, AclsChanged{false, {acls.begin(), acls.end()}});
    for (const Acl& acl : acls)
        caller.audit("create ACL", acl.to_string(), added.ok() ? nullptr : &added.error());
    if (added.ok()) return {};
    // A token has taken a user's name meanwhile. That code is not sent to clients.
    if (added.is(ErrorCode::INVALID_ARGUMENT))
        return make_error(ErrorCode::NOT_AUTHORIZED, added.error().detail);
    return added.error();
}

}  // namespace

Result<wire::LoginList> list_logins(const Catalog& catalog, Caller& caller) {
    MORTAR_TRY(caller.check_administrator("list users"));
    wire::LoginList list{static_cast<std::uint32_t>(catalog.acls().all().size()),
                         static_cast<std::uint32_t>(catalog.tokens().all().size())};
    for (const auto& [name, user] : catalog.users().all())
        list.users.push_back(name);
    return list;
}

Result<std::vector<wire::AclState>> import_acls(Fiber& fiber, MetadataLog& metadata, Caller& caller,
                                                const wire::ImportAcls& request) {
    MORTAR_TRY(caller.check_administrator("import ACLs"));
    std::vector<wire::AclState> states;
    std::vector<Acl> missing;
    for (const wire::ImportedAcl& given : request.acls) {
        Acl acl = acl_from(given);
        wire::AclState& state = states.emplace_back();
        state.exists = metadata.catalog().acls().all().contains(acl);
        if (state.exists) continue;
        if (const Result<void> valid = metadata.catalog().validate(AclsChanged{false, {acl}});
            valid.ok()) {
            missing.push_back(std::move(acl));
        } else {
            state.refusal = valid.error().detail;
        }
        fiber.scheduler().yield_if_due(fiber);
    }
    for (std::span<const Acl> rest = missing; request.adds && !rest.empty();) {
        const std::size_t count = std::min(rest.size(), IMPORTED_ACLS_PER_MUTATION);
        MORTAR_TRY(add_acls(fiber, metadata, caller, rest.first(count)));
        rest = rest.subspan(count);
    }
    return states;
}

}  // namespace mortar
