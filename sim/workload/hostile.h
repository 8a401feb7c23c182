// hostile: a client that breaks the rules: random bytes, wrong lengths, ops out of order, half frames, truncated ops.
// Shape:    one fiber; each round connects, does one bad thing, reads what comes until the broker closes or a second passed.
// Suspends: run, until cancelled with its node.
// Source:   issue (bad input), design 6 (checker 15), contract S1-S4.
#pragma once

#include <functional>
#include <string>

#include "core/env/env.h"

namespace mortar::sim {

// Ends at the deadline. It publishes to no topic but the target, because others belong to workloads that count their messages.
// The target is 0 until it is created.
void run_hostile(Fiber& fiber, Env& env, const std::string& address, MonoTime until,
                 const std::function<TopicId()>& target);
// The same of one who knows both protocols: it publishes into the delivery ledger, and dials as a peer without the key.
void run_intruder(Fiber& fiber, Env& env, std::size_t broker_count, MonoTime until);

}  // namespace mortar::sim
