#include "core/session/token_handler.h"

namespace mortar {
namespace {

// ALREADY_EXISTS: an earlier copy of the request has done it.
Result<MutationBody> make_token_mutation(const TokenTable& tokens,
                                         const wire::TokenRequest& request) {
    if (request.action == wire::TokenAction::REVOKE) {
        const NamedToken* token = tokens.find(MutationId(request.expected));
        if (token == nullptr) return make_error(ErrorCode::ALREADY_EXISTS);
        if (token->grant.name != request.name)
            return make_error(ErrorCode::TOKEN_CONFLICT, "the token with that id has another name");
        return MutationBody(TokenRevoked{token->token_id});
    }
    TokenCreated wanted{request.name, request.digest, request.permissions};
    const NamedToken* existing = tokens.find(request.digest);
    if (existing != nullptr && existing->grant == wanted)
        return make_error(ErrorCode::ALREADY_EXISTS);
    // Otherwise a delayed copy could bring a revoked token back.
    if (request.expected != tokens.revocation_count())
        return make_error(ErrorCode::TOKEN_CONFLICT,
                          "a token was revoked meanwhile: list them again");
    return MutationBody(std::move(wanted));
}

}  // namespace

Result<wire::TokenList> serve_token_request(Fiber& fiber, MetadataLog& metadata,
                                            const wire::TokenRequest& request) {
    if (metadata.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    if (request.action != wire::TokenAction::LIST) {
        const Result<MutationId> committed =
            metadata.propose(fiber, [&request](const Catalog& catalog) {
                return make_token_mutation(catalog.tokens(), request);
            });
        if (!committed.ok() && !committed.is(ErrorCode::ALREADY_EXISTS)) return committed.error();
    }
    const TokenTable& tokens = metadata.catalog().tokens();
    wire::TokenList list{tokens.revocation_count()};
    if (request.action != wire::TokenAction::LIST) return list;
    for (const auto& [token_id, token] : tokens.all())
        list.tokens.push_back(
            {token_id.value, token.grant.name, token.created_unix_ms, token.grant.permissions});
    return list;
}

}  // namespace mortar
