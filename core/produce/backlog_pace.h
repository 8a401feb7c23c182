// BacklogPace keeps backups, and consumers that drain a backlog, from taking the node away from its publishers.
// It compares the publishers' commit latency and rate in windows where backlogs flow freely with those in other windows, and holds
// backlogs back only if that helps. Now and then a window does the opposite, so that both measurements stay current.
// A backlog that is held back gets twice the rate of publishing, and at least a fixed rate. So one group still gains on any publisher.
// A light load holds backlogs back for only a part of each window, in proportion to its rate.
// Units: a message's cost is its size plus a constant, since small messages cost by their number.
#pragma once

#include <cstdint>
#include <optional>

#include "core/env/clock.h"

namespace mortar {

class BacklogPace {
  public:
    // A group that is further behind than this many messages in a partition has a backlog.
    static constexpr std::uint64_t BACKLOG_COUNT_MIN = 8192;
    static constexpr std::uint64_t MESSAGE_COST = 1024;
    static constexpr std::uint64_t COST_PER_SECOND_MIN = 64u << 20;
    static constexpr std::uint64_t PUBLISH_RATE_FACTOR = 2;
    // Over which publishing is measured. It is also the longest pause.
    static constexpr Duration WINDOW = milliseconds(100);
    // One of so many windows is a probe.
    static constexpr std::uint64_t PROBE_PERIOD = 16;

    // A batch is one request of `count` messages.
    void on_published(MonoTime now, std::uint64_t bytes, std::uint64_t count = 1);
    // latency: from the append to the commit.
    void on_committed(MonoTime now, Duration latency);
    // Returns when the sender may go on.
    MonoTime on_delivered(MonoTime now, std::uint64_t bytes, std::uint64_t count);

  private:
    struct Window {
        std::uint64_t cost = 0;
        std::uint64_t commit_count = 0;
        std::uint64_t latency_sum_us = 0;
        bool has_backlog = false;
        bool is_paced = false;
    };
    // What publishers get in one kind of window, as a moving average.
    struct Service {
        std::uint64_t latency_us = 0;
        std::uint64_t cost = 0;
    };
    void advance(MonoTime now);
    void measure(const Window& window);
    bool does_pacing_help() const;

    MonoTime window_end_;
    MonoTime paced_until_;  // in the current window
    Window current_;
    std::uint64_t previous_cost_ = 0;
    std::uint64_t backlog_window_count_ = 0;
    std::optional<Service> beside_free_backlog_;
    std::optional<Service> otherwise_;
    MonoTime paid_at_;
};

}  // namespace mortar
