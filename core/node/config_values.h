// Reads single values of the configuration. Every error is INVALID_CONFIG, and names the key and what it allows.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "core/base/json.h"

namespace mortar::config_file {

using Kind = JsonValue::Kind;
using Names = std::span<const std::string_view>;

inline constexpr std::string_view OFF = "off";

Error invalid(std::string detail);
// `key: value is a string; allowed: ...`
Error refused(std::string_view key, const JsonValue& value, std::string_view why,
              std::string_view allowed);
Error wrong_type(std::string_view key, const JsonValue& value, std::string_view allowed);
Error unknown_key(std::string_view prefix, const std::string& key, Names known);
// Empty if none is close enough to be what was meant.
std::string_view closest_name(std::string_view key, Names known);

// Whether the key is a duration or a size, which may be written as a string with a unit.
bool has_unit(std::string_view key);
Result<std::uint64_t> take_number(std::string_view key, const JsonValue& value,
                                  std::string_view allowed, std::uint64_t low, std::uint64_t high);
Result<std::string> take_string(std::string_view key, const JsonValue& value,
                                std::string_view allowed);
Result<std::string> take_address(std::string_view key, const JsonValue& value, bool needs_port);
Result<std::string> take_path(std::string_view key, const JsonValue& value);

}  // namespace mortar::config_file
