// Lists, creates and revokes named tokens. Each call takes a started Link and is sent until it is decided or the deadline passes.
// Errors:   NOT_AUTHORIZED, TOKEN_CONFLICT, UPGRADE_REQUIRED, INVALID_TOPIC, QUOTA_EXCEEDED; those of admin.h.
// Suspends: all.
#pragma once

#include "core/client/queries.h"
#include "core/wire/admin_ops.h"

namespace mortar::client {

Result<wire::TokenList> list_tokens(Fiber& fiber, const QueryContext& context);
// secret: NAMED_TOKEN_PREFIX and random characters. Only its digest is sent. The list in the result is empty.
Result<wire::TokenList> create_token(Fiber& fiber, const QueryContext& context,
                                     const std::string& name, std::string_view secret,
                                     const Permissions& permissions);
// False if no token has that name.
Result<bool> revoke_token(Fiber& fiber, const QueryContext& context, const std::string& name);

}  // namespace mortar::client
