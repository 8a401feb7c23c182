// How fast a fourth node copies the data of three, how much memory that takes, and what producers feel of it.
// docs/benchmarks.md describes the method.
#pragma once

#include "tools/programs/bench/report.h"
#include "tools/programs/bench/workspace.h"

namespace mortar::bench {

inline constexpr std::uint64_t LEARNER_BYTES_MIN = std::uint64_t{1} << 20U;
inline constexpr std::uint64_t LEARNER_BYTES_MAX = std::uint64_t{1} << 40U;

struct LearnerOptions {
    std::string broker_program;
    std::uint64_t size_bytes = 0;  // of the values that the cluster holds when the node is added
    std::uint16_t partitions = 16;
    std::uint64_t load_percent = 50;  // of the producers' full rate; 0: no producers
    Duration duration = seconds(5);   // for which their rate is measured beforehand, at most
    bool measures_tenth = false;
};

// TIMED_OUT if the learner is not in sync after ten minutes and another one for each GiB.
Result<Report> learner(Workspace& workspace, const LearnerOptions& options);

}  // namespace mortar::bench
