// A client's permissions as Kafka's "authorized operations", with one bit for each operation. Null permissions allow everything.
#pragma once

#include "core/base/permissions.h"

namespace mortar::kafka {

std::int32_t cluster_operations(const Permissions* permissions);
std::int32_t topic_operations(const Permissions* permissions, std::string_view native_name);
// Of a group that the client may see. The two flags say what the group's topics allow a token.
std::int32_t group_operations(const Permissions* permissions, std::string_view group, bool may_use,
                              bool may_delete);

}  // namespace mortar::kafka
