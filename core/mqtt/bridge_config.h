// bridge_config: what a bridge carries where, as a JSON file, and the templates in it.
// Shape:  {"mqtt": {"addresses", "client_id", "user"?, "password_file"?, "keepalive_s"?, "tls"?, "ca_file"?, "packet_bytes_max"?},
//          "mortarmq": {"addresses", "token_file"?, "delivery_lease_ms"?},
//          "in":  [{"filter", "topic", "key"?}],                      MQTT to MortarMQ
//          "out": [{"topic", "group", "mqtt_topic", "retain"?}],      MortarMQ to MQTT
//          "listen_admin"?}                                           host:port of /healthz and /metrics
//         Templates: key may hold {topic} and {1}, {2} .. (the levels of the MQTT topic); mqtt_topic {topic}, {partition} and {key}.
// Errors: INVALID_CONFIG; the detail names the place, and what is allowed.
// Source: contract 9.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace mortar::mqtt {

struct InRule {
    std::string filter;
    std::string topic;
    std::string key = "{topic}";  // one MQTT topic keeps its order
};

struct OutRule {
    std::string topic;
    std::string group;
    std::string mqtt_topic;
    bool retain = false;
};

struct BridgeConfig {
    std::vector<std::string> mqtt_addresses;
    std::string client_id;  // the MQTT broker keeps the session under it: one bridge, one id
    std::string user;       // empty: none
    std::string password_file;
    std::uint16_t keepalive_s = 30;
    bool tls = false;
    std::string ca_file;                          // empty: those of the system
    std::uint32_t packet_bytes_max = UINT32_MAX;  // that the MQTT broker takes
    std::vector<std::string> addresses;
    std::string token_file;
    std::uint32_t delivery_lease_ms = 30'000;  // as in the configuration of the brokers
    std::vector<InRule> in;
    std::vector<OutRule> out;
    std::string listen_admin;  // empty: no HTTP
};

Result<BridgeConfig> parse_bridge_config(std::string_view text);

// The first whose filter fits; null when none does.
const InRule* find_rule(const BridgeConfig& config, std::string_view mqtt_topic);
// $share/GROUP/FILTER is FILTER, shared among the clients of GROUP: topics do not show it.
std::string_view without_share(std::string_view filter);
// The key of a message that came under this MQTT topic. A level that is not there is empty; what is too long for a key is left out
// at its end.
std::string fill_key(std::string_view key, std::string_view mqtt_topic);
std::string fill_mqtt_topic(std::string_view mqtt_topic, std::string_view topic,
                            std::uint16_t partition, std::string_view key);

}  // namespace mortar::mqtt
