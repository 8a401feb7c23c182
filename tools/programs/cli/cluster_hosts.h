// The HOST[:PORT] arguments of `cluster init`. Names are checked for syntax and never resolved, because the machines may not exist yet.
// Errors: INVALID_ARGUMENT, which quotes the argument and names the cause.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"

namespace mortar::cli {

inline constexpr std::size_t CLUSTER_NODE_COUNT_MIN = 3;

// Offsets from the client port. tools/cluster uses the same ones, and 3 for WebSocket clients.
enum class NodePort : std::uint8_t { CLIENT = 0, PEER = 1, ADMIN = 2, KAFKA = 4 };

struct ClusterHost {
    std::string host;  // a name in lower case, or an IP address in canonical form without brackets
    std::uint16_t client_port = 0;
    bool is_loopback = false;

    std::string bracketed_host() const;
    std::string address(NodePort port) const;
    // All interfaces, because behind NAT the host is not a local address. A loopback host stays on loopback.
    std::string listen_address(NodePort port) const;
};

Result<ClusterHost> parse_further_host(const std::string& argument, NodePort last_port);
// Three or five hosts that can reach each other and whose ports, from CLIENT to last_port, do not overlap.
Result<std::vector<ClusterHost>> parse_cluster_hosts(const std::vector<std::string>& arguments,
                                                     NodePort last_port);

}  // namespace mortar::cli
