#include "io-real/cpu_quota.h"

#include <fstream>

namespace mortar {
namespace {

// "max" and -1 mean no limit.
std::optional<double> quota_of_group(const std::string& directory) {
    double quota = 0;
    double period = 0;
    if (!(std::ifstream(directory + "/cpu.max") >> quota >> period)) {
        std::ifstream(directory + "/cpu.cfs_quota_us") >> quota;
        std::ifstream(directory + "/cpu.cfs_period_us") >> period;
    }
    if (quota <= 0 || period <= 0) return std::nullopt;
    return quota / period;
}

}  // namespace

std::optional<double> cpu_quota(const std::string& root) {
    std::optional<double> lowest;
    std::ifstream groups(root + "/proc/self/cgroup");
    // Each line is ID:CONTROLLERS:PATH, without controllers in v2.
    for (std::string line; std::getline(groups, line);) {
        const std::size_t first = line.find(':');
        const std::size_t second = line.find(':', first + 1);
        if (second == std::string::npos) continue;
        const std::string controllers = line.substr(first + 1, second - first - 1);
        const bool is_v2 = controllers.empty();
        if (!is_v2 && ("," + controllers + ",").find(",cpu,") == std::string::npos) continue;
        const std::string mount = root + (is_v2 ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu");
        for (std::string path = line.substr(second + 1);; path.erase(path.rfind('/'))) {
            const std::optional<double> quota = quota_of_group(mount + path);
            if (quota && (!lowest || *quota < *lowest)) lowest = quota;
            if (path.find('/') == std::string::npos) break;
        }
    }
    return lowest;
}

}  // namespace mortar
