// WriteBackPacer spreads the writing of segments over time. A disk serves a round's sync only after the writes before it, and logs
// with equal traffic all become due together. So each write-back must be paid off, by new appends or by waiting, before the next.
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/env/clock.h"

namespace mortar {

class WriteBackPacer {
  public:
    // Write-back may be so much faster than appends. A file is then freed before the next is full.
    static constexpr std::uint64_t SPEED_FACTOR = 2;

    // Without appends, it allows `bytes` in `time`.
    WriteBackPacer(std::uint64_t bytes, Duration time)
        : bytes_per_ms_(1 + bytes / static_cast<std::uint64_t>(1 + time.to_ms())) {}

    // Of the next write-back.
    MonoTime due_at() const {
        return started_at_ +
               microseconds(static_cast<std::int64_t>(debt_bytes_ * 1000 / bytes_per_ms_));
    }
    void on_started(MonoTime now, std::uint64_t bytes) {
        started_at_ = now;
        debt_bytes_ = bytes;
    }
    void on_appended(std::uint64_t bytes) {
        debt_bytes_ -= std::min(debt_bytes_, SPEED_FACTOR * bytes);
    }

  private:
    std::uint64_t bytes_per_ms_;
    MonoTime started_at_;
    std::uint64_t debt_bytes_ = 0;
};

}  // namespace mortar
