// shared: what all connections of a server draw on, and may not use up.
// Owns: nothing of a connection's; it outlives them all.
#pragma once

#include <cstddef>

#include "core/fiber/quota.h"
#include "core/fiber/timers.h"
#include "core/frontend/connection_budgets.h"

namespace mortar {

struct SessionShared : ConnectionBudgets {
    using ConnectionBudgets::ConnectionBudgets;

    TimerQueue timers;
    std::shared_ptr<Quota> read_turns = std::make_shared<Quota>(2);  // see ReadThrottle
    std::size_t request_fibers_max = 0;
    std::size_t request_fiber_count = 0;
    bool is_refusing_requests = false;  // told in the log once, until there is room again
};

}  // namespace mortar
