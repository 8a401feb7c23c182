// DescribeUserScramCredentials and AlterUserScramCredentials. Clients send them to any node.
#include "core/kafka/protocol/scram.h"
#include "core/kafka/server/controller/bulk_changes.h"
#include "core/kafka/server/handlers.h"

namespace mortar::kafka {
namespace {

using CredentialChange = AlterUserScramCredentialsRequest::Change;
using DescribedUser = DescribeUserScramCredentialsResponse::User;

Status repeated_user() {
    return {Code::DUPLICATE_RESOURCE, "a request may name a user only once"};
}

DescribedUser describe_user(const UserTable& users, std::string_view name) {
    DescribedUser described{std::string(name)};
    const auto found = users.all().find(name);
    if (found == users.all().end())
        return {described.name, {Code::RESOURCE_NOT_FOUND, "the user has no credential"}};
    for (const auto& [function, credential] : found->second.credentials)
        described.credentials.push_back(
            {static_cast<std::int8_t>(function), static_cast<std::int32_t>(credential.iterations)});
    return described;
}

Status credential_status(const Error& error) {
    if (error.code == ErrorCode::NOT_AUTHORIZED)
        return {Code::CLUSTER_AUTHORIZATION_FAILED, error.detail};
    if (error.code == ErrorCode::NOT_FOUND) return {Code::RESOURCE_NOT_FOUND, error.detail};
    if (error.code == ErrorCode::INVALID_ARGUMENT || error.code == ErrorCode::MUTATION_NOT_PACKABLE)
        return {Code::UNACCEPTABLE_CREDENTIAL, error.detail};
    return controller_status(error);
}

Status change_credential(Call& call, const CredentialChange& change, bool is_deletion) {
    const auto function = static_cast<HashFunction>(change.mechanism);
    if (function != HashFunction::SHA_256 && function != HashFunction::SHA_512)
        return {Code::UNSUPPORTED_SASL_MECHANISM, "use SCRAM-SHA-256 or SCRAM-SHA-512"};
    CredentialChanged mutation{std::string(change.user), function};
    if (!is_deletion) {
        if (change.salted_password.size() != digest_bytes(function))
            return {Code::UNACCEPTABLE_CREDENTIAL,
                    "the salted password does not have the mechanism's size"};
        mutation.credential = make_credential(function, change.salted_password, change.salt,
                                              static_cast<std::uint32_t>(change.iterations));
        mutation.decoy_key = draw_secret(call.node.env.rng);
    }
    if (const Result<void> valid = call.node.catalog().validate(mutation); !valid.ok())
        return credential_status(valid.error());
    const char* action = is_deletion ? "delete password of user" : "set password of user";
    call.access.audit_start(action, change.user);
    const Result<CallOutcome> changed =
        call.node.controller.change(call.fiber, call.requester, mutation);
    call.access.audit(action, change.user, changed.ok() ? nullptr : &changed.error());
    return changed.ok() ? Status() : credential_status(changed.error());
}

struct PlannedChange {
    const CredentialChange* change;
    bool is_deletion;
    bool is_own;
};

// Once the caller's own password has changed, its connection may change nothing more.
std::vector<PlannedChange> own_change_last(const Call& call,
                                           const AlterUserScramCredentialsRequest& request) {
    const auto* caller = std::get_if<UserRequester>(&call.requester);
    std::vector<PlannedChange> planned;
    for (const auto* changes : {&request.deletions, &request.upsertions}) {
        for (const CredentialChange& change : *changes)
            planned.push_back({&change, changes == &request.deletions,
                               caller != nullptr && change.user == caller->name});
    }
    std::ranges::stable_sort(planned, {}, &PlannedChange::is_own);
    return planned;
}

}  // namespace

DescribeUserScramCredentialsResponse serve(Call& call,
                                           const DescribeUserScramCredentialsRequest& request) {
    if (!call.catch_up_or_close()) return {};
    DescribeUserScramCredentialsResponse response{
        call.require_on_cluster(Right::SEE, "list users")};
    if (!response.status.ok()) return response;
    const UserTable& users = call.node.catalog().users();
    if (!request.users || request.users->empty()) {
        for (const auto& [name, user] : users.all())
            response.users.push_back(describe_user(users, name));
        return response;
    }
    std::map<std::string_view, std::size_t> counts;
    for (const std::string_view name : *request.users)
        ++counts[name];
    for (const auto& [name, count] : counts)
        response.users.push_back(count == 1 ? describe_user(users, name)
                                            : DescribedUser{std::string(name), repeated_user()});
    return response;
}

AlterUserScramCredentialsResponse serve(Call& call,
                                        const AlterUserScramCredentialsRequest& request) {
    if (!call.catch_up_or_close()) return {};
    Status obstacle = call.require_on_cluster(Right::ALTER, "manage users");
    std::map<std::string_view, std::size_t> counts;
    for (const auto* changes : {&request.deletions, &request.upsertions}) {
        for (const CredentialChange& change : *changes)
            ++counts[change.user];
    }
    AlterUserScramCredentialsResponse response;
    auto changes = own_change_last(call, request);
    std::set<std::string_view> seen;
    std::erase_if(changes,
                  [&](const auto& each) { return !seen.insert(each.change->user).second; });
    response.users.resize(changes.size());
    const auto change_user = [&](Call& own, std::size_t index) {
        const auto& [change, is_deletion, is_own] = changes[index];
        Status status = obstacle.ok() && counts[change->user] > 1 ? repeated_user() : obstacle;
        own.changes_own_password = is_own && status.ok();
        if (status.ok()) status = change_credential(own, *change, is_deletion);
        // Each further change would wait as long.
        if (status.code == Code::REQUEST_TIMED_OUT) obstacle = status;
        response.users[index] = {std::string(change->user), status};
        return status.ok();
    };
    const bool has_own = !changes.empty() && changes.back().is_own;
    change_each(call, changes.size() - (has_own ? 1 : 0), change_user);
    if (has_own) change_user(call, changes.size() - 1);
    // The connection must learn of that change before it responds.
    if (obstacle.ok() && call.changes_own_password) (void)call.node.controller.catch_up(call.fiber);
    return response;
}

}  // namespace mortar::kafka
