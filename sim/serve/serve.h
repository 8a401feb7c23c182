// serve: the command that offers a simulated cluster to real clients on loopback ports.
// Shape:    it prints the addresses, serves until the time is up, a signal comes or a checker fails, and then reports.
// Errors:   the exit code of a run; EXIT_ARGUMENTS if a port or an output file cannot be used.
// Invariant: the seed fixes the fault plan only. The clients' timing is real, so no run can be replayed.
#pragma once

#include <cstdint>
#include <optional>

#include "core/env/clock.h"
#include "sim/report/show.h"

namespace mortar::sim {

inline constexpr Duration SERVE_DURATION_MAX = seconds(3600);

struct ServeOptions {
    std::uint16_t first_port = 17188;               // 0: free ports
    std::optional<std::uint16_t> first_kafka_port;  // likewise; nothing: no Kafka listener
    Duration faults_duration = seconds(60);
    Duration duration = SERVE_DURATION_MAX;
};

int serve(const RunOptions& run, const ServeOptions& options, const ReportOptions& shown);

}  // namespace mortar::sim
