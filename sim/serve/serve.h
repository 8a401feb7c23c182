// serve: the command that offers a simulated cluster to real clients.
// Shape:    it prints the addresses, serves until the time is up, a signal comes or a checker fails, and then reports.
// Errors:   the exit code of a run; EXIT_ARGUMENTS if a port or an output file cannot be used.
// Invariant: the seed fixes the fault plan only. The clients' timing is real, so no run can be replayed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/env/clock.h"
#include "sim/report/show.h"

namespace mortar::sim {

inline constexpr Duration SERVE_DURATION_MAX = seconds(3600);

struct ServeOptions {
    std::uint16_t first_port = 17188;               // 0: free ports
    std::optional<std::uint16_t> first_kafka_port;  // likewise; nothing: no Kafka listener
    Duration faults_duration = seconds(60);
    Duration duration = SERVE_DURATION_MAX;
    std::string host = "127.0.0.1";
    std::string advertised_host;  // empty: host
    bool allows_anonymous = false;
    // No token, one partition by default, no rebalance delay, and an end with the parent process.
    bool is_test = false;

    bool needs_token() const { return !allows_anonymous && !is_test; }
};

int serve(const RunOptions& run, const ServeOptions& options, const ReportOptions& shown);

}  // namespace mortar::sim
