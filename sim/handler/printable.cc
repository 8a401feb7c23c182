#include "sim/handler/printable.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "core/base/text_input.h"
#include "core/base/utf8.h"

namespace mortar::sim {

std::string printable(std::string_view text) {
    std::string safe;
    while (!text.empty()) {
        std::string_view rest = text;
        std::uint32_t code = 0;
        if (take_code_point(rest, code) && code >= ' ' && (code < 0x7f || code >= 0xa0)) {
            safe += text.substr(0, text.size() - rest.size());
            text = rest;
        } else {
            safe += fmt::format("\\x{:02x}", static_cast<unsigned char>(text.front()));
            text.remove_prefix(1);
        }
    }
    return safe;
}

std::string printable_excerpt(std::string_view text) {
    constexpr std::size_t BYTES_MAX = 80;
    return fmt::format("\"{}{}\"", printable(text.substr(0, BYTES_MAX)),
                       text.size() > BYTES_MAX ? "..." : "");
}

std::string printable_lines(std::string_view text) {
    constexpr std::string_view NEXT_LINE = "\n            ";
    std::string safe;
    for (text = trim_blanks(text); !text.empty();) {
        const std::size_t end = std::min(text.find('\n'), text.size());
        if (!safe.empty()) safe += NEXT_LINE;
        std::string line(without_carriage_return(text.substr(0, end)));
        std::ranges::replace(line, '\t', ' ');
        safe += printable(line);
        text.remove_prefix(std::min(end + 1, text.size()));
    }
    return safe;
}

std::string shell_quoted(std::string_view text) {
    const auto is_plain = [](char c) {
        return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
               std::string_view("_-./").find(c) != std::string_view::npos;
    };
    if (!text.empty() && std::ranges::all_of(text, is_plain)) return std::string(text);
    std::string word = "'";
    for (const char c : text)
        word += c == '\'' ? std::string("'\\''") : std::string(1, c);
    return word + "'";
}

}  // namespace mortar::sim
