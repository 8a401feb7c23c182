// The event that names who has asked for a change. Log::record waits until such a line has left the process, so a change that
// starts afterwards is on record even if the process is killed. The waits of each second are bounded; further lines are only queued.
#pragma once

#include <string_view>

namespace mortar {

inline constexpr std::string_view AUDIT_EVENT = "audit";

}  // namespace mortar
