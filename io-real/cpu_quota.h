// The CPU time that the process's control groups allow, such as a container's CPU limit.
#pragma once

#include <optional>
#include <string>

namespace mortar {

// In CPUs: the lowest quota of the group and its ancestors, for cgroup v2 and v1. Nothing if there
// is none. `root` is put before /proc and /sys.
std::optional<double> cpu_quota(const std::string& root = "");

}  // namespace mortar
