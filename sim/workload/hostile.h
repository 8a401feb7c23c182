// hostile: a client that breaks the rules: random bytes, wrong lengths, ops out of order, half frames, truncated ops.
// Shape:    one fiber; each round connects, does one bad thing, reads what comes until the broker closes or a second passed.
// Suspends: run, until cancelled with its node.
// Source:   issue (bad input), design 6 (checker 15), contract S1-S4.
#pragma once

#include <string>

#include "core/env/env.h"

namespace mortar::sim {

// Ends at the deadline. With spares_topics it publishes to no topic but the first, for others belong to workloads that count
// their messages.
void run_hostile(Fiber& fiber, Env& env, const std::string& address, MonoTime until,
                 bool spares_topics = false);
// The same of one who knows both protocols: it publishes into the delivery ledger, and dials as a peer without the key.
void run_intruder(Fiber& fiber, Env& env, std::size_t broker_count, MonoTime until);

}  // namespace mortar::sim
