// Explains a JSON syntax error in terms of the mistakes that people make when they edit a file.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace mortar {

// "not JSON at line 2, column 36: CAUSE", given the offset of the last byte that the parser read.
// The cause is left out if it is not recognized.
std::string describe_json_error(std::string_view text, std::size_t offset);

// For a line that should be one JSON object and is not: the kind of file that it seems to come from
// instead. Empty if that is not recognized.
std::string_view describe_json_lines_mistake(std::string_view line);

}  // namespace mortar
