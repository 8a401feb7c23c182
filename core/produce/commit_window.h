// CommitWindow estimates how many bytes may wait for their commit, so that disks and links stay busy and commits stay prompt.
// Like a congestion window, it follows the measured latency. Its target is 0.5 to 1 s, or a multiple of the latency without
// load if that is more: a smaller window would not speed up slow syncs or distant nodes.
#pragma once

#include <cstdint>

#include "core/env/clock.h"

namespace mortar {

class CommitWindow {
  public:
    static constexpr std::uint64_t BYTES_MIN = 256U << 10;
    static constexpr std::uint64_t BYTES_MAX = 64U << 20;

    // Of one committed request. The loads are the uncommitted bytes of all partitions, including its own.
    struct Sample {
        Duration latency;
        std::uint64_t bytes = 0;
        std::uint64_t load_at_append = 0;
        std::uint64_t load_at_commit = 0;
    };

    void on_committed(const Sample& request);
    std::uint64_t bytes() const { return bytes_; }

  private:
    std::uint64_t bytes_ = BYTES_MIN;
    Duration unloaded_latency_;
};

}  // namespace mortar
