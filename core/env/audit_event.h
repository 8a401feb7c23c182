// The event that names who has asked for a change. Log::record returns only when such a line has left the process, unless the
// log's destination is stalled. A change that starts afterwards is therefore on record even if the process is killed.
#pragma once

#include <string_view>

namespace mortar {

inline constexpr std::string_view AUDIT_EVENT = "audit";

}  // namespace mortar
