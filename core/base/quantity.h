// Numbers, durations and sizes as people type them: 010, 90s, 1h30m, 64MiB, 1.5 GB.
// Errors: INVALID_ARGUMENT quotes the text and gives the reason or the accepted forms.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace mortar {

// Decimal, also with leading zeros or with _ between digits; hexadecimal after 0x.
Result<std::uint64_t> parse_whole_number(std::string_view text);

// Units: ms, s, m, h, d, w and their longer names. A number without a unit counts `bare_unit_ms`
// each; if that is 0, a unit is required. The result must be a whole number of milliseconds.
Result<std::uint64_t> parse_duration_ms(std::string_view text, std::uint64_t bare_unit_ms = 0);

// Units in either case: B; KB to TB (powers of 1000); KiB to TiB, Ki to Ti and K to T (powers of
// 1024). `bare_unit_bytes` is like `bare_unit_ms`. Fractions of a byte are dropped.
Result<std::uint64_t> parse_size_bytes(std::string_view text, std::uint64_t bare_unit_bytes = 0);

// Retention limits need a unit. Both return 0 for "none", and refuse any other way to write 0.
Result<std::uint64_t> parse_age_limit_ms(std::string_view text);
Result<std::uint64_t> parse_size_limit(std::string_view text);

// Exact: the parse functions read these back. The limit forms give "none" for 0.
std::string exact_duration_text(std::uint64_t ms);
std::string exact_size_text(std::uint64_t bytes);
std::string age_limit_text(std::uint64_t ms);
std::string size_limit_text(std::uint64_t bytes);

// Rounded to one decimal, such as 1.5GiB.
std::string rounded_size_text(std::uint64_t bytes);

}  // namespace mortar
