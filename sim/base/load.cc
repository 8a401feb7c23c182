#include "sim/base/load.h"

#include <algorithm>

namespace mortar::sim {

std::uint64_t offered_pubs(const std::map<std::string, std::uint64_t>& parameters) {
    // realsim has only some of the parameters.
    const auto value = [&parameters](const char* name) {
        const auto found = parameters.find(name);
        return found == parameters.end() ? 0 : found->second;
    };
    const std::uint64_t duration_ms =
        value("duration_ms") != 0 ? value("duration_ms") : value("duration_s") * 1000;
    const std::uint64_t by_rate = value("pubs_per_s") * duration_ms / 1000;
    if (value("bursts_max") == 0) return by_rate;
    return std::min(by_rate, value("producers") * value("bursts_max") * value("burst"));
}

bool is_weak(std::uint64_t acked_pubs, const std::map<std::string, std::uint64_t>& parameters) {
    return acked_pubs * 100 < offered_pubs(parameters) * WEAK_BELOW_PERCENT;
}

}  // namespace mortar::sim
