// shared: what all connections of a server draw on, and may not use up.
// Owns: nothing of a connection's; it outlives them all.
#pragma once

#include <cstddef>

#include "core/fiber/quota.h"
#include "core/fiber/timers.h"
#include "core/wire/outbox.h"

namespace mortar {

struct SessionShared {
    explicit SessionShared(std::size_t outbox_bytes_max) : outbox_budget(outbox_bytes_max) {}

    TimerQueue timers;
    OutboxBudget outbox_budget;
    std::shared_ptr<Quota> read_turns = std::make_shared<Quota>(2);  // see ReadThrottle
    std::shared_ptr<Quota> skip_turns = std::make_shared<Quota>(2);  // see RequestReader
    std::size_t other_connection_count = 0;  // of other protocols; they count toward the maximum
    std::size_t request_fibers_max = 0;
    std::size_t request_fiber_count = 0;
    bool is_refusing_requests = false;  // told in the log once, until there is room again
};

}  // namespace mortar
