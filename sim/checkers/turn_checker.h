// TurnChecker: no fiber of a broker computes for longer than TURN_COST_MAX without suspending.
// Sockets and timers wait meanwhile, so ten such turns in a row cost a leader its lease.
#pragma once

#include "sim/base/checker.h"

namespace mortar::sim {

inline constexpr Duration TURN_COST_MAX = milliseconds(100);

class TurnChecker final : public Checker {
  public:
    explicit TurnChecker(Violations& violations) : Checker(45, violations) {}

    void on_turn(const std::string& node, const std::string& fiber, Duration cost) {
        judge(cost <= TURN_COST_MAX, "no fiber holds the event loop for more than 100 ms", [&] {
            return Seen{fiber + " of " + node + " runs for " + std::to_string(cost.to_ms()) +
                        " ms"};
        });
    }
};

}  // namespace mortar::sim
