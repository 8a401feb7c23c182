// SchedulingDelay measures how long an ordinary fiber waits for its turn. An urgent fiber does not notice that a node is busy.
#pragma once

#include <algorithm>
#include <optional>

#include "core/env/env.h"
#include "core/fiber/group.h"

namespace mortar {

class SchedulingDelay {
  public:
    explicit SchedulingDelay(Env& env) : clock_(env.clock), fibers_(env.scheduler) {}
    void close(Fiber& fiber) { fibers_.cancel_and_join(fiber); }

    // Starts a measurement, unless one is in progress.
    void measure() {
        if (started_at_) return;
        started_at_ = clock_.now();
        fibers_.spawn("replica.delay", [this](Fiber&) {
            latest_ = clock_.now() - started_at_.value_or(clock_.now());
            started_at_.reset();
        });
    }
    // The result of the last measurement, or the duration of the present one if that is longer.
    Duration value() const {
        return started_at_ ? std::max(latest_, clock_.now() - *started_at_) : latest_;
    }

  private:
    Clock& clock_;
    std::optional<MonoTime> started_at_;
    Duration latest_{};
    Group fibers_;
};

}  // namespace mortar
