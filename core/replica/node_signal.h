// NodeSignal wakes the fibers that wait for a node's state to change, and carries the stop request.
// Errors:   wait: TIMED_OUT, CANCELLED.
// Suspends: wait.
#pragma once

#include "core/fiber/event.h"

namespace mortar {

class NodeSignal {
  public:
    void notify() { changed_.notify_all(); }
    Result<void> wait(Fiber& fiber, MonoTime deadline = NEVER) {
        return changed_.wait(fiber, deadline);
    }
    Event& event() { return changed_; }

    // The caller notifies.
    void request_stop() { is_stopping_ = true; }
    bool is_stopping() const { return is_stopping_; }

  private:
    Event changed_;
    bool is_stopping_ = false;
};

}  // namespace mortar
