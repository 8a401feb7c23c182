// many_topics: three brokers with thousands of topics, each with a group, a retention policy and a message.
// Shape:    a cluster with a tenth of the topics is filled and restarted, then the full one. That one then runs idle, and under
//           load: PUBs go to all topics in turn, a few groups consume, and an operator lists everything and scrapes /metrics.
// Errors:   those of its parts.
#pragma once

#include "tools/programs/bench/report.h"
#include "tools/programs/bench/workspace.h"

namespace mortar::bench {

inline constexpr std::uint64_t FIRST_PUB_MS_MAX = 15'000;
// Of the start-up CPU time with a tenth of the topics.
inline constexpr std::uint64_t START_CPU_PERCENT_MAX = 1'500;
inline constexpr std::uint64_t TURN_MS_MAX = 100;

struct ManyTopicsOptions {
    std::string broker_program;
    std::size_t topics = 10'000;
    Duration phase = seconds(600);  // idle, and then under load
    std::uint64_t per_second = 2'000;
};

Result<Report> many_topics(Workspace& workspace, const ManyTopicsOptions& options);

}  // namespace mortar::bench
