#include "sim/run/releases.h"

#include <fmt/format.h>

namespace mortar::sim {

void Releases::install(BrokerNode& broker, std::uint64_t asked) {
    const std::uint16_t newest = broker.newest_peer_version();
    const bool may_go_back = !is_final_ && state_.params["format"] != FORMAT_STARTS_AT_2;
    // The older protocols take turns.
    const unsigned older_count = std::min(newest, peer::PEER_VERSION_OF_FORMAT_2) - 1u;
    broker.peer_version = asked == 1 && may_go_back
                              ? static_cast<std::uint16_t>(1 + ++rollback_count_ % older_count)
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
