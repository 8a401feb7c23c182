// unsettled: what do messages cost that a group got and did not settle? It must not matter how many they are.
// Shape:    one broker, one partition, small messages. For each number a new group fails so many messages, which then wait for
//           their next delivery: a member's credit ends at 65,535 in flight, what failed goes beyond it. Then, with all of them
//           unsettled: PULLs and ACKs of one message and of many, resident memory, and the time from a start after kill -9
//           until the group gets its next message.
// Bars:     with the most, PULL and ACK take at most COST_RATIO_MAX times what they do with the fewest, plus COST_SLACK_US (a
//           thread that has to be woken, or not); the restart takes RESTART_SLACK_MS longer at most: the ledger that it reads
//           is bounded. MEMORY_BYTES_MAX for each message.
// Errors:   those of its parts.
// Source:   issue 4 (a million unsettled messages), contract C7.
#pragma once

#include "tools/programs/bench/report.h"
#include "tools/programs/bench/workspace.h"

namespace mortar::bench {

inline constexpr std::uint64_t MEMORY_BYTES_MAX = 64;
inline constexpr std::uint64_t COST_RATIO_MAX = 2;
inline constexpr std::int64_t COST_SLACK_US = 200;
inline constexpr std::uint64_t RESTART_SLACK_MS = 1000;
inline constexpr std::uint64_t UNSETTLED_MEASURED_MAX =
    1'000'000;  // contract C7 allows a little more

struct UnsettledOptions {
    std::string broker_program;
    std::uint64_t count_max = 1'000'000;  // and a tenth and a hundredth of it
    std::size_t restarts = 3;             // of each; the median counts
};

Result<Report> unsettled(Workspace& workspace, const UnsettledOptions& options);

}  // namespace mortar::bench
