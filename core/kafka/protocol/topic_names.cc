#include "core/kafka/protocol/topic_names.h"

#include <algorithm>

#include "core/meta/catalog.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t KAFKA_NAME_BYTES_MAX = 249;
constexpr char ESCAPED_DOT = '~';

bool is_name_character(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == '-';
}

}  // namespace

std::optional<std::string> native_topic_name(std::string_view name) {
    if (name.empty() || name == "." || name == ".." || name.size() > KAFKA_NAME_BYTES_MAX ||
        !std::ranges::all_of(name, is_name_character))
        return std::nullopt;
    std::string native(name);
    for (std::size_t at = name.find('.'); at != name.npos; at = name.find('.', at + 1)) {
        if (at == 0 || at + 1 == name.size() || name[at - 1] == '.' || name[at + 1] == '.' ||
            name.substr(at) == DLQ_SUFFIX)
            native[at] = ESCAPED_DOT;
    }
    return native;
}

std::optional<std::string> kafka_topic_name(std::string_view native) {
    std::string name(native);
    std::ranges::replace(name, ESCAPED_DOT, '.');
    if (native_topic_name(name) != native) return std::nullopt;
    return name;
}

}  // namespace mortar::kafka
