// outside_clients: the Clients of a run that real programs use. They pace the run by real time and decide when it ends.
// Shape:    a timer of the world waits each simulated millisecond until as much real time has passed. When serving ends, the
//           ports close, no further fault begins, and the rest of the run is simulated at full speed.
// Bounded:  serving ends at the limits below, because disks, checkers and the trace are all in memory.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "sim/base/scenario.h"
#include "sim/serve/gateway.h"
#include "sim/serve/serve.h"

namespace mortar::sim {

inline constexpr std::uint64_t SERVE_RECEIVED_BYTES_MAX = std::uint64_t{128} << 20;
inline constexpr std::uint64_t SERVE_TRACE_EVENTS_MAX = 1'000'000;

// Serving lasts for `options.duration` of real time, or until `is_interrupted`.
std::unique_ptr<Clients> make_outside_clients(RunState& state, const ServedPorts& ports,
                                              const ServeOptions& options,
                                              std::function<bool()> is_interrupted);

}  // namespace mortar::sim
