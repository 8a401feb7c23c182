// printable: text from the user's programs and files, made safe for reports and command lines.
#pragma once

#include <string>
#include <string_view>

namespace mortar::sim {

// Control characters and bytes that are not UTF-8 become \xNN.
std::string printable(std::string_view text);
// The same, in double quotes, and shortened if it is long.
std::string printable_excerpt(std::string_view text);
// The same for several lines. All but the first are indented to match a violation's `seen:`.
std::string printable_lines(std::string_view text);
// One word for a POSIX shell.
std::string shell_quoted(std::string_view text);

}  // namespace mortar::sim
