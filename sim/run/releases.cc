#include "sim/run/releases.h"

#include <fmt/format.h>

#include "sim/run/format_plan.h"

namespace mortar::sim {

Releases::Versions Releases::older_versions(std::uint16_t newest) const {
    const FormatPlan plan = format_plan(state_.params);
    const std::uint16_t format = is_final_ ? std::max<std::uint16_t>(plan.last, 2) : plan.first;
    if (newest < peer::PEER_VERSION_OF_FORMAT_3)
        return {1, format == 1 ? std::min(newest, peer::PEER_VERSION_OF_FORMAT_2) - 1u : 0};
    // No release had format 2 without stamps.
    const unsigned oldest =
        format == 2 ? peer::PEER_VERSION_OF_STAMPS : peer::version_of_format(format);
    return {oldest, newest - oldest};
}

void Releases::install(BrokerNode& broker, std::uint64_t asked) {
    const std::uint16_t newest = broker.newest_peer_version();
    const auto [oldest, older_count] = older_versions(newest);
    // The older protocols take turns.
    broker.peer_version = asked == 1 && older_count > 0
                              ? static_cast<std::uint16_t>(oldest + ++rollback_count_ % older_count)
                              : newest;
    state_.tell(
        fmt::format("{} gets the release of peer protocol {}", broker.name(), broker.peer_version));
}

void Releases::upgrade_all() {
    is_final_ = true;
    for (const auto& broker : state_.brokers) {
        broker->peer_version = broker->newest_peer_version();
        if (broker->running_peer_version() != broker->peer_version)
            supervisor_.restart_gracefully(*broker);
    }
}

}  // namespace mortar::sim
