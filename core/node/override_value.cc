#include "core/node/override_value.h"

#include <algorithm>

#include "core/base/quantity.h"
#include "core/base/text_input.h"

namespace mortar {
namespace {

JsonValue json_of_kind(JsonValue::Kind kind) {
    JsonValue value;
    value.kind = kind;
    return value;
}

JsonValue json_text(std::string_view text) {
    JsonValue value = json_of_kind(JsonValue::Kind::STRING);
    value.text = text;
    return value;
}

Result<JsonValue> json_number(std::string_view text) {
    JsonValue value = json_of_kind(JsonValue::Kind::UNSIGNED);
    value.number = MORTAR_TRY(parse_whole_number(text));
    return value;
}

Result<JsonValue> json_boolean(std::string_view text) {
    const auto is_one_of = [text](std::initializer_list<std::string_view> words) {
        return std::ranges::any_of(
            words, [text](std::string_view word) { return equals_ignoring_case(word, text); });
    };
    JsonValue value = json_of_kind(JsonValue::Kind::BOOLEAN);
    value.flag = is_one_of({"true", "yes", "on", "1"});
    if (value.flag || is_one_of({"false", "no", "off", "0"})) return value;
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      "'" + std::string(text) + "' is neither true nor false");
}

Result<JsonValue> json_peer(std::string_view text) {
    const std::size_t separator = text.find_first_of("=@");
    if (separator == text.npos) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "'" + std::string(text) + "' is not NODE_ID=HOST:PORT");
    }
    JsonValue peer = json_of_kind(JsonValue::Kind::OBJECT);
    peer.keys = {"node_id", "addr"};
    peer.items.push_back(MORTAR_TRY(json_number(text.substr(0, separator))));
    peer.items.push_back(json_text(trim_blanks(text.substr(separator + 1))));
    return peer;
}

Result<JsonValue> json_list_item(std::string_view text) {
    Result<JsonValue> number = json_number(text);
    if (number.ok()) return number;
    return json_text(text);
}

Result<JsonValue> json_list(std::string_view text,
                            Result<JsonValue> (*parse_item)(std::string_view)) {
    if (text.starts_with('[')) return parse_json(text);
    JsonValue list = json_of_kind(JsonValue::Kind::ARRAY);
    while (!text.empty()) {
        const std::size_t end = std::min(text.find(','), text.size());
        const std::string_view item = trim_blanks(text.substr(0, end));
        if (!item.empty()) list.items.push_back(MORTAR_TRY(parse_item(item)));
        text.remove_prefix(std::min(end + 1, text.size()));
    }
    return list;
}
}  // namespace

Result<JsonValue> parse_override_value(std::string_view text, OverrideType type) {
    switch (type) {
        case OverrideType::TEXT:
            return json_text(text);
        case OverrideType::NUMBER:
            return json_number(text);
        case OverrideType::BOOLEAN:
            return json_boolean(text);
        case OverrideType::LIST:
            return json_list(text, json_list_item);
        case OverrideType::PEERS:
            return json_list(text, json_peer);
    }
    MORTAR_UNREACHABLE();
}

}  // namespace mortar
