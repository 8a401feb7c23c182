// The addresses that a node tells others to use for its listeners. All are host:port.
#pragma once

#include <cstdint>
#include <string>

#include "core/base/cluster_membership.h"
#include "core/node/config.h"

namespace mortar {

// The configured address with the port that was really bound.
// In the order of leader_priority.
ClusterMembership configured_members(const Config& config);

std::string bound_address(const std::string& asked, std::uint16_t port);
// Where other nodes send clients while this node leads. bound: its client listener.
std::string advertised_address(const Config& config, const std::string& bound);
// The same for Kafka clients. Empty if a single node listens on all addresses and nothing names its host.
std::string advertised_kafka_address(const Config& config, const KafkaListenerConfig& listener,
                                     const std::string& bound);
// listen_kafka, which has no name, and then kafka_listeners. None if listen_kafka is off.
// A listener without a client_auth of its own gets kafka_client_auth.
std::vector<KafkaListenerConfig> all_kafka_listeners(const Config& config);
// What an error calls it.
std::string setting_of(const KafkaListenerConfig& listener);
// Where a peer's admin server can be reached. Empty if it listens only on the loopback interface of
// another machine.
std::string admin_address_of(const PeerConfig& peer, const std::string& bound);

}  // namespace mortar
