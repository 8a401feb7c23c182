// spin: is it worth while to spin for an answer that a thread is about to give?
// Shape:     a spin that got its answer earns credit, one in vain costs more than that; without credit nobody spins for a
//            while, then one tries again. A spin is in vain when its time is over, when a socket event ends it, and when a
//            round of it took ROUND_MAX: other threads want the processor, and the one that is waited for may be
//            among them.
//            Measured with three nodes on two cores, p50 of one PUB at a time over that of the bare disk: 1.28 without spins,
//            1.37 with spins of 200 us, 2.3 with spins as long as a sync takes.
// Owner:     one thread.
#pragma once

#include <algorithm>

#include "core/env/clock.h"

namespace mortar {

class SpinCredit {
  public:
    static constexpr Duration ROUND_MAX = microseconds(40);
    static constexpr int CREDIT_MAX = 16;
    static constexpr int COST_OF_VAIN = 3;
    static constexpr int WAITS_WITHOUT = 64;

    // Before each wait.
    bool may_spin() {
        if (credit_ > 0) return true;
        if (++waits_without_ < WAITS_WITHOUT) return false;
        credit_ = 1;
        return true;
    }
    // After each spin.
    void on_end(bool was_useful) {
        credit_ =
            was_useful ? std::min(credit_ + 1, CREDIT_MAX) : std::max(credit_ - COST_OF_VAIN, 0);
        waits_without_ = 0;
    }

  private:
    int credit_ = CREDIT_MAX;
    int waits_without_ = 0;
};

}  // namespace mortar
