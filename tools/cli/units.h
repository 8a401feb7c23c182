// Durations and sizes as people write them: 90s, 7d, 512MiB, 10GB.
// Errors: the parse functions return INVALID_ARGUMENT with the reason and the accepted forms.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace mortar::cli {

// Both return 0 for "none", and refuse any other way to write 0.
Result<std::uint64_t> parse_age_limit_ms(std::string_view text);
Result<std::uint64_t> parse_size_limit(std::string_view text);

// Exact: the parse functions read these back.
std::string age_limit_text(std::uint64_t ms);
std::string size_limit_text(std::uint64_t bytes);

// Rounded to one decimal, such as 1.5GiB.
std::string rounded_size_text(std::uint64_t bytes);

}  // namespace mortar::cli
