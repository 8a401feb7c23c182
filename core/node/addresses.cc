#include "core/node/addresses.h"

#include <algorithm>

namespace mortar {
namespace {

// Others reach a listener on all addresses at the host at which they reach the node.
std::string reached_at(const std::string& peer_addr, const std::string& bound) {
    const Result<ListenAddress> listen = parse_address(bound);
    if (!listen.ok() || !is_wildcard_host(listen->host)) return bound;
    return peer_addr.substr(0, peer_addr.rfind(':')) + bound.substr(bound.rfind(':'));
}

}  // namespace

ClusterMembership configured_members(const Config& config) {
    ClusterMembership configured;
    for (const NodeId node_id : config.leader_priority) {
        const auto peer = std::ranges::find(config.peers, node_id, &PeerConfig::node_id);
        if (peer == config.peers.end()) continue;
        const auto slot = std::ranges::count_if(
            config.peers, [node_id](const PeerConfig& each) { return each.node_id < node_id; });
        configured.members.push_back({node_id, peer->addr, static_cast<std::uint8_t>(slot)});
    }
    return configured;
}

std::string bound_address(const std::string& asked, std::uint16_t port) {
    return asked.substr(0, asked.rfind(':') + 1) + std::to_string(port);
}

std::string advertised_address(const Config& config, const std::string& bound) {
    for (const PeerConfig& peer : config.peers) {
        if (peer.node_id != config.node_id) continue;
        return peer.client_addr.empty() ? reached_at(peer.addr, bound) : peer.client_addr;
    }
    return bound;
}

std::string advertised_kafka_address(const Config& config, const KafkaListenerConfig& listener,
                                     const std::string& bound) {
    if (!listener.advertise.empty()) return listener.advertise;
    std::string address = bound;
    for (const PeerConfig& peer : config.peers) {
        if (peer.node_id == config.node_id && is_clustered(config))
            address = reached_at(peer.client_addr.empty() ? peer.addr : peer.client_addr, bound);
    }
    const Result<ListenAddress> parsed = parse_address(address);
    return parsed.ok() && !is_wildcard_host(parsed->host) ? address : "";
}

std::vector<KafkaListenerConfig> all_kafka_listeners(const Config& config) {
    if (config.listen_kafka.empty()) return {};
    std::vector<KafkaListenerConfig> listeners = config.kafka_listeners;
    listeners.insert(listeners.begin(),
                     KafkaListenerConfig{"", config.listen_kafka, config.advertise_kafka});
    for (KafkaListenerConfig& listener : listeners) {
        if (listener.client_auth.empty()) listener.client_auth = config.kafka_client_auth;
    }
    return listeners;
}

std::string setting_of(const KafkaListenerConfig& listener) {
    return listener.name.empty() ? "listen_kafka" : "kafka_listeners." + listener.name;
}

std::string admin_address_of(const PeerConfig& peer, const std::string& bound) {
    const Result<ListenAddress> listen = parse_address(bound);
    const Result<ListenAddress> node = parse_address(peer.addr);
    if (!listen.ok() || !node.ok()) return {};
    if (is_loopback_host(listen->host) && !is_loopback_host(node->host)) return {};
    return reached_at(peer.addr, bound);
}

}  // namespace mortar
