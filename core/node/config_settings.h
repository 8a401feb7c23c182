// Reads and prints the settings that are more than a number, a flag, a path or an address. config_keys.cc has their names.
#pragma once

#include "core/base/json.h"
#include "core/node/config.h"

namespace mortar::config_file {

Result<void> take_peers(Config& config, const JsonValue& value);
Result<void> take_priority(Config& config, const JsonValue& value);
void print_peers(JsonWriter& writer, const Config& config);
void print_priority(JsonWriter& writer, const Config& config);
Result<void> take_node_id(Config& config, const JsonValue& value);
void print_node_id(JsonWriter& writer, const Config& config);
Result<void> take_log_level(Config& config, const JsonValue& value);
void print_log_level(JsonWriter& writer, const Config& config);
Result<void> take_listen_ws(Config& config, const JsonValue& value);
void print_listen_ws(JsonWriter& writer, const Config& config);
Result<void> take_listen_kafka(Config& config, const JsonValue& value);
void print_listen_kafka(JsonWriter& writer, const Config& config);
Result<void> take_advertise_kafka(Config& config, const JsonValue& value);
Result<void> take_kafka_client_auth(Config& config, const JsonValue& value);
Result<void> take_rack(Config& config, const JsonValue& value);
Result<void> take_fetch_from(Config& config, const JsonValue& value);
void print_fetch_from(JsonWriter& writer, const Config& config);
Result<void> take_mapping_rules(Config& config, const JsonValue& value);
Result<void> take_super_users(Config& config, const JsonValue& value);
void print_super_users(JsonWriter& writer, const Config& config);
Result<void> take_kafka_listeners(Config& config, const JsonValue& value);
void print_kafka_listeners(JsonWriter& writer, const Config& config);
Result<void> take_ws_origins(Config& config, const JsonValue& value);
Result<void> take_admin_hosts(Config& config, const JsonValue& value);
Result<void> take_object_store(Config& config, const JsonValue& value);
Result<void> take_store_endpoint(Config& config, const JsonValue& value);
Result<void> take_store_region(Config& config, const JsonValue& value);
Result<void> take_store_address_style(Config& config, const JsonValue& value);
Result<void> take_store_profile(Config& config, const JsonValue& value);

}  // namespace mortar::config_file
