#include "core/client/tokens.h"

#include <algorithm>

namespace mortar::client {
namespace {

Result<wire::TokenList> send_token_request(Fiber& fiber, const QueryContext& context,
                                           const wire::TokenRequest& request) {
    const auto encode = [&request] { return encoded(request); };
    return wire::decode_token_list(
        MORTAR_TRY(request_until(fiber, context.env, context.link, wire::Op::TOKEN, encode,
                                 context.deadline, request.action != wire::TokenAction::LIST)));
}

}  // namespace

Result<wire::TokenList> list_tokens(Fiber& fiber, const QueryContext& context) {
    return send_token_request(fiber, context, {});
}

Result<wire::TokenList> create_token(Fiber& fiber, const QueryContext& context,
                                     const std::string& name, std::string_view secret,
                                     const Permissions& permissions) {
    constexpr std::size_t REQUEST_BYTES_MAX = std::size_t{16} * 1024;
    if (!secret.starts_with(NAMED_TOKEN_PREFIX))
        return make_error(ErrorCode::INVALID_ARGUMENT, "a named token begins with mqn_");
    if (name.size() + permissions.encoded_bytes() > REQUEST_BYTES_MAX)
        return make_error(ErrorCode::INVALID_ARGUMENT, "the name or the patterns are too long");
    wire::TokenRequest request{wire::TokenAction::CREATE, name,
                               MORTAR_TRY(list_tokens(fiber, context)).revocation_count,
                               sha256(as_byte_span(secret)), permissions};
    while (true) {
        Result<wire::TokenList> created = send_token_request(fiber, context, request);
        if (!created.is(ErrorCode::TOKEN_CONFLICT)) return created;
        const std::uint64_t revocation_count =
            MORTAR_TRY(list_tokens(fiber, context)).revocation_count;
        if (revocation_count == request.expected) return created;
        request.expected = revocation_count;
    }
}

Result<bool> revoke_token(Fiber& fiber, const QueryContext& context, const std::string& name) {
    const wire::TokenList list = MORTAR_TRY(list_tokens(fiber, context));
    const auto token = std::ranges::find(list.tokens, name, &wire::TokenEntry::name);
    if (token == list.tokens.end()) return false;
    MORTAR_TRY(
        send_token_request(fiber, context, {wire::TokenAction::REVOKE, name, token->token_id}));
    return true;
}

}  // namespace mortar::client
