// The table of all keys of the configuration. Parsing, printing, the schema and the manual follow from it.
#pragma once

#include <span>

#include "core/node/config.h"
#include "core/node/config_values.h"
#include "core/node/override_value.h"

namespace mortar::config_file {

struct Key;
using Take = Result<void> (*)(const Key& key, Config& config, const JsonValue& value);

struct Key {
    std::string_view name;
    std::string_view about;    // for _comment
    std::string_view allowed;  // in messages about numbers
    std::uint64_t low;
    std::uint64_t high;
    Take take;
    void (*print)(JsonWriter& writer, const Config& config);
    std::string_view schema;  // empty for numbers: it is their range
    bool is_in_default_text;
};

std::span<const Key> all_keys();
Names key_names();
// How the key's value is written in an option or an environment variable.
OverrideType override_type(const Key& key);

}  // namespace mortar::config_file
