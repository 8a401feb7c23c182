// BacklogPace keeps groups that drain a backlog from taking the node away from its publishers.
// While many PUBs wait for their commit, backlogs are delivered at twice the rate of publishing, and at least at a fixed rate.
// So one group still gains on any publisher. With few PUBs waiting, or none for half of the time, nothing is held back.
// Units: a message's cost is its size plus a constant, since small messages cost by their number.
#pragma once

#include <cstdint>

#include "core/env/clock.h"

namespace mortar {

class BacklogPace {
  public:
    // A group that is further behind than this many messages in a partition has a backlog.
    static constexpr std::uint64_t BACKLOG_COUNT_MIN = 8192;
    static constexpr std::size_t BUSY_PUB_COUNT = 128;
    static constexpr std::uint64_t MESSAGE_COST = 1024;
    static constexpr std::uint64_t COST_PER_SECOND_MIN = 64u << 20;
    static constexpr std::uint64_t PUBLISH_RATE_FACTOR = 2;
    // Over which publishing is measured. It is also the longest pause.
    static constexpr Duration WINDOW = milliseconds(100);

    // waiting_count: requests that wait for their commit. A batch is one request of `count` messages.
    void on_published(MonoTime now, std::uint64_t bytes, std::size_t waiting_count,
                      std::uint64_t count = 1);
    // No request waits any more.
    void on_idle(MonoTime now);
    // Returns when the sender may go on.
    MonoTime on_delivered(MonoTime now, std::uint64_t bytes, std::uint64_t count);

  private:
    struct Window {
        std::uint64_t cost = 0;
        bool is_busy = false;
        Duration idle_time;
    };
    void advance(MonoTime now);

    MonoTime window_end_;
    Window current_;
    Window previous_;
    MonoTime paid_at_;
    MonoTime idle_since_ = NEVER;
};

}  // namespace mortar
