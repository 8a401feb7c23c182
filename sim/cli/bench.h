// bench: how fast the simulator runs on this machine, for two loads.
// Shape:    "quiet" is a cluster of three brokers with eight clients, 10 PUBs a second, each of them acknowledged by a
//           consumer, default timers and no faults. "swarm" is what a sweep runs: drawn parameters and faults, three brokers.
// Units:    a step is one turn of the world: a fiber that ran until it parked, a packet or a planned action that came due,
//           or the timers of a node. CPU seconds are those of this process: others on the machine hardly disturb them.
// Source:   design 6 (speed).
#pragma once

#include <cstdint>

namespace mortar::sim {

struct BenchOptions {
    std::uint64_t simulated_s = 600;
    std::uint64_t seeds = 50;
};

// Prints a line a load; the exit code of the worst run.
int bench(const BenchOptions& options);

}  // namespace mortar::sim
