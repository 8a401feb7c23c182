// What the client connections of all protocols on one node share, and may not use up. It outlives them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "core/fiber/quota.h"
#include "core/frontend/connection_limits.h"
#include "core/wire/outbox.h"

namespace mortar {

struct ConnectionBudgets {
    explicit ConnectionBudgets(std::size_t outbox_bytes_max,
                               std::shared_ptr<MemoryAccount> memory = nullptr)
        : outbox_budget(outbox_bytes_max, {std::move(memory), MemoryUse::TRAFFIC}) {}

    bool is_full() const { return connection_count >= connection_count_max; }
    // Returns the connection's id. Ids begin at 1, in the order of arrival.
    std::uint64_t add_connection() {
        ++connection_count;
        return ++last_connection_id;
    }
    void remove_connection() { --connection_count; }

    OutboxBudget outbox_budget;
    std::shared_ptr<Quota> skip_turns = std::make_shared<Quota>(2);  // see RequestReader
    std::size_t connection_count_max = CONNECTION_COUNT_MAX;
    std::size_t connection_count = 0;
    std::uint64_t last_connection_id = 0;
};

}  // namespace mortar
