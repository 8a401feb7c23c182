// Points in time as people type and read them. A time without a zone is local (TZ).
// Errors: INVALID_ARGUMENT quotes the text and gives the reason or the accepted forms.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace mortar::cli {

// Such as 2h ago, yesterday 14:00, 2026-03-01T14:00:00Z or @1772373600.
Result<std::uint64_t> parse_time_unix_ms(std::string_view text, std::uint64_t now_unix_ms);

// 2026-03-01T14:00:00.000Z
std::string utc_text(std::uint64_t unix_ms);
// 2026-03-01 15:00:00 +0100; - for 0, which stands for an unknown time.
std::string local_text(std::uint64_t unix_ms);

}  // namespace mortar::cli
