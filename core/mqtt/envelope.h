// A message with its key, timestamp and headers as one JSON object, since MQTT 3.1.1 has no message properties.
#pragma once

#include <string>

#include "core/client/consumer.h"

namespace mortar::mqtt {

// Bytes that are not UTF-8 are written in hexadecimal, as key_hex or value_hex.
std::string json_envelope(const client::Message& message);

}  // namespace mortar::mqtt
