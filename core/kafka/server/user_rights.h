// Who a SCRAM user is to the rest of the broker.
#pragma once

#include "core/frontend/authentication.h"

namespace mortar::kafka {

inline constexpr std::string_view USER_PRINCIPAL_PREFIX = "User:";

// The user must exist. Its permissions read the ACLs of `metadata` at each check, so they must not outlive it.
Principal principal_of_user(const MetadataLog& metadata, const std::string& user,
                            std::string_view peer);

}  // namespace mortar::kafka
