// stopped_consumer: a consumer asks for messages and stops reading: what do the others feel, and what does the broker keep for it?
// Shape:    producers in a closed loop and another group that consumes all the time; by turns without and with a group whose only
//           member has stopped. It is given what costs most: every other message of its beginning, one by one, as they come
//           again after they failed.
// Bars:     the other group keeps OTHERS_PERCENT_MIN of its rate, as the median of each turn against those around it; the
//           leader's resident memory grows by no more than the credit window, from the first turn to its most.
// Errors:   those of its parts.
// Source:   issue 4 (a consumer that stops reading), contract C4, S5.
#pragma once

#include "tools/programs/bench/report.h"
#include "tools/programs/bench/workspace.h"

namespace mortar::bench {

inline constexpr std::uint64_t OTHERS_PERCENT_MIN = 90;

struct StoppedConsumerOptions {
    std::string broker_program;
    std::size_t node_count = 3;
    std::size_t turns = 15;  // with it; one more without
    Duration turn = milliseconds(600);
    std::size_t value_bytes =
        1200;  // large enough to be sent from the memory that it was read into
    std::uint16_t partitions = 4;
    std::size_t connections = 4;
    std::size_t outstanding = 16;
    std::uint32_t credit_mib = 16;
};

Result<Report> stopped_consumer(Workspace& workspace, const StoppedConsumerOptions& options);

}  // namespace mortar::bench
