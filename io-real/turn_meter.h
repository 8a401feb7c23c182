// TurnMeter finds the longest turn of an event loop, in elapsed time and in the CPU time of its thread.
// Reading CPU time is a system call, so it is sampled once a millisecond at most, and may be too high by that much.
#pragma once

#include <string>

#include "core/env/scheduler.h"

namespace mortar {

class TurnMeter {
  public:
    void begin(MonoTime now);
    void on_ran(const std::string& fiber, MonoTime now);
    void end();

    MonoTime began_at() const { return began_at_; }
    // Of this turn, until its latest fiber stopped.
    Duration elapsed() const { return ran_until_ - began_at_; }
    const LongestTurn& longest() const { return longest_; }

  private:
    MonoTime began_at_;
    MonoTime ran_until_;
    MonoTime sampled_at_;
    Duration sampled_cpu_;
    Duration slowest_run_;  // of this turn
    std::string slowest_fiber_;
    LongestTurn longest_;
};

}  // namespace mortar
