// phases: how a run goes by, and how long each part may take: setup, faults, healing, drain, the end.
// Units:    simulated time; of realsim, real time.
// Source:   design 6 (swarm).
#pragma once

#include "core/env/clock.h"

namespace mortar::sim {

inline constexpr Duration SETUP = seconds(1);  // the operator's work before the first start
inline constexpr Duration FIRST_FAULT_AFTER = milliseconds(300);  // the first start
inline constexpr Duration SUPERVISOR_WAITS = seconds(1);          // before it starts a broker again

// After the last fault.
inline constexpr Duration HEALED_SERVICE_WITHIN = seconds(30);  // PUB works again
// Groups settle everything; backoff alone may take 30 s.
inline constexpr Duration DRAIN_WITHIN = seconds(150);
inline constexpr Duration LEAVE_WITHIN = seconds(30);
inline constexpr Duration CATCH_UP_WITHIN = seconds(60);
// An abandoned backup holds messages for 60 s.
inline constexpr Duration REMOVED_WITHIN = seconds(90);
inline constexpr Duration STOP_WITHIN = seconds(30);
// How often a simulated leader applies retention.
// Of the members of Kafka groups in the built-in workload.
inline constexpr Duration KAFKA_SESSION_TIMEOUT = seconds(6);
inline constexpr Duration KAFKA_HEARTBEAT_INTERVAL = milliseconds(500);
inline constexpr Duration RETENTION_EVERY = milliseconds(400);

}  // namespace mortar::sim
