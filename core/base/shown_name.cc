#include "core/base/shown_name.h"

#include "core/base/hash.h"
#include "core/base/utf8.h"

namespace mortar::kafka {
namespace {

constexpr std::string_view BYTE_ESCAPE = "\\x";
constexpr std::string_view DIGEST_SEPARATOR = "\\#";
constexpr std::size_t SHOWN_DIGEST_BYTES = 16;

bool needs_escape(std::uint32_t code_point) {
    return is_control_character(code_point) || code_point == '\\';
}

}  // namespace

std::string shown_name(std::string_view name) {
    std::string shown;
    for (std::string_view rest = name.substr(0, SHOWN_NAME_BYTES_MAX); !rest.empty();) {
        const std::string_view before = rest;
        std::uint32_t code_point = 0;
        if (take_code_point(rest, code_point) && !needs_escape(code_point)) {
            shown.append(before.substr(0, before.size() - rest.size()));
        } else {
            shown.append(BYTE_ESCAPE).append(to_hex(as_byte_span(before.substr(0, 1))));
            rest = before.substr(1);
        }
    }
    if (name.size() > SHOWN_NAME_BYTES_MAX) {
        const Sha256Digest digest = sha256(as_byte_span(name));
        shown.append(DIGEST_SEPARATOR).append(to_hex(ByteSpan(digest).first(SHOWN_DIGEST_BYTES)));
    }
    return shown;
}

NameStart parse_shown_name(std::string_view shown) {
    NameStart start;
    while (!shown.empty() && !shown.starts_with(DIGEST_SEPARATOR)) {
        std::byte byte{};
        const bool is_escape = shown.starts_with(BYTE_ESCAPE) &&
                               from_hex(shown.substr(BYTE_ESCAPE.size(), 2), {&byte, 1});
        start.bytes.push_back(is_escape ? static_cast<char>(byte) : shown.front());
        shown.remove_prefix(is_escape ? BYTE_ESCAPE.size() + 2 : 1);
    }
    start.is_cut = !shown.empty();
    return start;
}

}  // namespace mortar::kafka
