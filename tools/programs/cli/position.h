// A position in a topic on the command line, for `consume` and `groups seek`.
// Errors: INVALID_ARGUMENT names the accepted forms.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/client/queries.h"

namespace mortar::cli {

struct Session;

struct PositionOptions {
    std::optional<std::string> where;  // earliest, latest, a sequence or a time
    std::optional<std::uint64_t> last_count;
    std::optional<PartitionIndex> partition;
    bool uses_offsets = false;  // in `where` and in the output
    bool uses_record_time = false;

    // Whether a number in `where` is Kafka's offset.
    bool takes_offset() const;
};

// Prints on stderr how a time was understood.
Result<client::StartPoint> resolve_position(const PositionOptions& options,
                                            std::uint64_t now_unix_ms);

// On a topic with Kafka records, says on stderr where a user of Kafka would expect another position.
void warn_about_native_position(Fiber& fiber, const Session& session, client::Link& link,
                                const std::string& topic, const PositionOptions& options,
                                const client::StartPoint& start);

// Like report, with advice for the errors that a position can cause.
int report_position(const Error& error, const std::string& topic, const PositionOptions& options,
                    const client::StartPoint& start);

}  // namespace mortar::cli
