// Turns the text of an environment variable into the JSON value that a configuration file would have.
// Errors: INVALID_ARGUMENT quotes the text and gives the accepted forms.
#pragma once

#include "core/base/json.h"

namespace mortar {

enum class OverrideType : std::uint8_t {
    TEXT,
    NUMBER,
    BOOLEAN,
    LIST,   // a JSON array, or a,b,c
    PEERS,  // a JSON array, or 1=host:port,2=host:port,3=host:port
};

Result<JsonValue> parse_override_value(std::string_view text, OverrideType type);

}  // namespace mortar
