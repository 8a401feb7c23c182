// ReadThrottle keeps one connection's READs within the node's memory.
// Shape:    The size of a result is known only after the disk was read, and a large one is refused while the outboxes are full.
//           Retries of such READs would keep the disk busy with results that are dropped again. So after a READ has met that
//           pressure, the connection's next one waits for its turn and for memory before it reads.
// Errors:   BACKPRESSURE, through the Reply.
// Suspends: run.
#pragma once

#include <functional>

#include "core/session/shared.h"
#include "core/wire/queries.h"

namespace mortar {

class ReadThrottle {
  public:
    using Serve = std::function<void(const wire::Read&, Reply)>;

    // full_reads_max: with more requests under way on the node, a READ gets a small result.
    ReadThrottle(Env& env, SessionShared& shared, std::size_t full_reads_max)
        : env_(env), shared_(shared), full_reads_max_(full_reads_max) {}

    void run(Fiber& fiber, wire::Read read, MonoTime arrived_at, Reply reply, const Serve& serve);

  private:
    Result<void> wait_for_memory(Fiber& fiber, Quota::Claim& turn, MonoTime deadline);

    Env& env_;
    SessionShared& shared_;
    std::size_t full_reads_max_;
    bool has_met_pressure_ = false;
};

}  // namespace mortar
