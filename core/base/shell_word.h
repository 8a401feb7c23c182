// Quoting for the commands that MortarMQ suggests to an operator.
#pragma once

#include <string>
#include <string_view>

namespace mortar {

// A POSIX shell reads the result as one word with exactly this text.
inline std::string quote_for_shell(std::string_view text) {
    constexpr std::string_view PLAIN =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@_-+.,:/";
    if (!text.empty() && text.find_first_not_of(PLAIN) == std::string_view::npos)
        return std::string(text);
    std::string quoted = "'";
    for (const char c : text)
        quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
    return quoted + "'";
}

}  // namespace mortar
