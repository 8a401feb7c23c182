#include "core/node/config_values.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/base/quantity.h"
#include "core/base/text_input.h"
#include "core/node/config.h"

namespace mortar::config_file {
namespace {

constexpr std::size_t SHOWN_VALUE_BYTES_MAX = 120;
constexpr std::size_t PATH_BYTES_MAX = 4096;
constexpr std::string_view ADDRESS_ALLOWED =
    "host:port, IPv6 in brackets, for example \"127.0.0.1:7188\"";

std::string shown(const JsonValue& value) {
    std::string text;
    JsonWriter(text).value(value);
    return text.size() > SHOWN_VALUE_BYTES_MAX ? text.substr(0, SHOWN_VALUE_BYTES_MAX) + "..."
                                               : text;
}

bool is_duration(std::string_view key) {
    return key.ends_with("_ms") || key.ends_with("_ms_max");
}

// How many letters must be added, removed or changed to make one of the other.
std::size_t edit_distance(std::string_view a, std::string_view b) {
    std::vector<std::size_t> row(b.size() + 1);
    for (std::size_t j = 0; j <= b.size(); ++j)
        row[j] = j;
    for (std::size_t i = 1; i <= a.size(); ++i) {
        std::size_t diagonal = std::exchange(row[0], i);
        for (std::size_t j = 1; j <= b.size(); ++j) {
            const std::size_t change = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
            diagonal = row[j];
            row[j] = std::min({change, row[j] + 1, row[j - 1] + 1});
        }
    }
    return row[b.size()];
}

constexpr std::size_t KEY_BYTES_MAX = 64;  // nobody mistypes a longer one

}  // namespace

Error invalid(std::string detail) {
    return make_error(ErrorCode::INVALID_CONFIG, std::move(detail));
}

Error refused(std::string_view key, const JsonValue& value, std::string_view why,
              std::string_view allowed) {
    return invalid(std::string(key) + ": " + shown(value) + " " + std::string(why) +
                   "; allowed: " + std::string(allowed));
}
Error wrong_type(std::string_view key, const JsonValue& value, std::string_view allowed) {
    return refused(key, value, "is " + std::string(json_kind_name(value.kind)), allowed);
}

bool has_unit(std::string_view key) {
    return is_duration(key) || key.ends_with("_bytes");
}

Result<std::uint64_t> take_number(std::string_view key, const JsonValue& value,
                                  std::string_view allowed, std::uint64_t low, std::uint64_t high) {
    std::uint64_t number = value.number;
    if (value.is(Kind::STRING) && has_unit(key)) {
        const Result<std::uint64_t> parsed =
            is_duration(key) ? parse_duration_ms(value.text, 1) : parse_size_bytes(value.text, 1);
        if (!parsed.ok()) return invalid(std::string(key) + ": " + parsed.error().detail);
        number = *parsed;
    } else if (!value.is(Kind::UNSIGNED)) {
        return wrong_type(key, value, allowed);
    }
    if (number < low || number > high) return refused(key, value, "is out of range", allowed);
    return number;
}

Result<std::string> take_string(std::string_view key, const JsonValue& value,
                                std::string_view allowed) {
    if (!value.is(Kind::STRING)) return wrong_type(key, value, allowed);
    return value.text;
}

Result<std::string> take_address(std::string_view key, const JsonValue& value, bool needs_port) {
    std::string text = MORTAR_TRY(take_string(key, value, ADDRESS_ALLOWED));
    const Result<ListenAddress> address = parse_address(text);
    if (!address.ok()) return refused(key, value, "is not an address", ADDRESS_ALLOWED);
    if (needs_port && (address->port == 0 || is_wildcard_host(address->host))) {
        return refused(key, value, "cannot be connected to",
                       "the address at which others reach that node");
    }
    return text;
}

std::string_view closest_name(std::string_view key, Names known) {
    constexpr std::size_t CLOSE = 3;
    std::string_view best;
    std::size_t best_distance = CLOSE + 1;
    for (const std::string_view name : known) {
        if (key.size() > KEY_BYTES_MAX) break;
        // A key without its unit, such as segment_max, or in capitals.
        const bool is_same = equals_ignoring_case(key, name);
        const bool lacks_unit = name == std::string(key) + "_bytes";
        const std::size_t distance = is_same || lacks_unit ? 0 : edit_distance(key, name);
        if (distance < best_distance && distance < name.size() / 2 + 1) {
            best = name;
            best_distance = distance;
        }
    }
    return best;
}

Error unknown_key(std::string_view prefix, const std::string& key, Names known) {
    std::string text = "unknown key: " + std::string(prefix) + key.substr(0, KEY_BYTES_MAX);
    const std::string_view best = closest_name(key, known);
    if (!best.empty()) text.append(" (did you mean ").append(best).append("?)");
    return invalid(std::move(text));
}

Result<std::string> take_path(std::string_view key, const JsonValue& value) {
    constexpr std::string_view ALLOWED = "a path of 1..4096 bytes";
    std::string path = MORTAR_TRY(take_string(key, value, ALLOWED));
    if (path.empty() || path.size() > PATH_BYTES_MAX || path.find('\0') != std::string::npos)
        return refused(key, value, "is not a path", ALLOWED);
    return path;
}

}  // namespace mortar::config_file
