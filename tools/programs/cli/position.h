// A position in a topic on the command line, for `consume` and `groups seek`.
// Errors: INVALID_ARGUMENT names the accepted forms.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/client/queries.h"

namespace mortar::cli {

struct PositionOptions {
    std::optional<std::string> where;  // earliest, latest, a sequence or a time
    std::optional<std::uint64_t> last_count;
    std::optional<std::uint64_t> partition;
};

// Prints on stderr how a time was understood.
Result<client::StartPoint> resolve_position(const PositionOptions& options,
                                            std::uint64_t now_unix_ms,
                                            bool number_is_offset = false);

// Like report, with advice for the errors that a position can cause.
int report_position(const Error& error, const std::string& topic, const client::StartPoint& start);

}  // namespace mortar::cli
