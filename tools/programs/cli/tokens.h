// `tokens create`, `tokens list` and `tokens revoke`.
#pragma once

#include "core/base/permissions.h"
#include "tools/programs/cli/cli.h"

namespace mortar::cli {

struct TokensCreate {
    std::string name;
    Permissions permissions;
};
int tokens_create(Fiber& fiber, Session& session, const TokensCreate& arguments);

int tokens_list(Fiber& fiber, Session& session);

struct TokensRevoke {
    std::string name;
    bool yes = false;
};
int tokens_revoke(Fiber& fiber, Session& session, const TokensRevoke& arguments);

}  // namespace mortar::cli
