// Users' bytes as output: nothing in them may act on a terminal or break a line of a table.
#pragma once

#include <fmt/format.h>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>

namespace mortar::cli {

bool is_utf8(std::string_view bytes);

// Reversible: control characters, backslashes and invalid UTF-8 become \xHH.
std::string escaped(std::string_view bytes);
// For a terminal: keeps backslashes, and also escapes the characters that reorder text.
std::string displayable(std::string_view bytes);
// The same for a value that may take several lines: keeps LF and tab.
std::string displayable_lines(std::string_view bytes);
// In terminal cells, of what displayable returned.
std::size_t display_width(std::string_view text);

// For every error and note, since they quote arguments, files and the broker. Only progress lines bypass it.
template <typename... Args>
void print_stderr(fmt::format_string<Args...> pattern, Args&&... values) {
    std::fputs(displayable_lines(fmt::format(pattern, std::forward<Args>(values)...)).c_str(),
               stderr);
}

// "1 message", "2 messages".
std::string counted(std::uint64_t count, std::string_view noun);

// One line with its line end. Invalid UTF-8 is replaced.
std::string json_line(const nlohmann::ordered_json& json);
// Sets `name`, and also `name_hex` if JSON cannot hold the bytes.
void put_bytes(nlohmann::ordered_json& object, const std::string& name, std::string_view bytes);

}  // namespace mortar::cli
