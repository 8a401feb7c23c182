// Tells whether a message that `dlq replay` has published is still in its topic. A restore takes back both a replay and the
// acknowledgement of its dead letter, and to a client it looks like a failover, which can lose only the acknowledgement.
// Errors:   those of the connection. A refusal by the broker makes the fate UNKNOWN.
// Suspends: find_replay.
#pragma once

#include "core/client/producer.h"
#include "core/client/queries.h"

namespace mortar::cli {

enum class ReplayFate : std::uint8_t {
    STORED,
    LOST,
    UNKNOWN,  // its position cannot be read, as after retention or compaction
};

Result<ReplayFate> find_replay(Fiber& fiber, const client::QueryContext& context,
                               const std::string& topic, const client::Published& receipt);

}  // namespace mortar::cli
