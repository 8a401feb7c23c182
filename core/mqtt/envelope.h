// A message with its key, timestamp and headers as one JSON object, since MQTT 3.1.1 has no message properties.
#pragma once

#include <string>

#include "core/base/json.h"
#include "core/client/consumer.h"

namespace mortar::mqtt {

// Writes the member name, or name_hex if the bytes are not UTF-8.
void write_text_or_hex(JsonWriter& writer, const std::string& name, std::string_view bytes);

// Bytes that are not UTF-8 are written in hexadecimal, as key_hex or value_hex.
std::string json_envelope(const client::Message& message);

}  // namespace mortar::mqtt
