// A Yielder lets a long computation give way to other fibers. A function that takes one first may suspend, and may fail with its error.
#pragma once

#include <functional>

#include "core/env/fiber.h"
#include "core/env/scheduler.h"

namespace mortar {

class Yielder {
  public:
    static constexpr std::uint64_t STEP_BYTES = 64U << 10;
    // Called after each step with all the work so far. An error ends the computation.
    using OnStep = std::function<Result<void>(std::uint64_t total_bytes)>;

    // Never suspends or fails. For programs without an event loop.
    Yielder() = default;
    explicit Yielder(OnStep on_step) : on_step_(std::move(on_step)) {}
    // Yields when the fiber's time slice is used up. CANCELLED.
    explicit Yielder(Fiber& fiber)
        : on_step_([&fiber](std::uint64_t) -> Result<void> {
              fiber.scheduler().yield_if_due(fiber);
              if (fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
              return {};
          }) {}

    // Work is measured in bytes that take as long to decompress and parse.
    Result<void> on_work(std::uint64_t bytes) {
        total_bytes_ += bytes;
        if (total_bytes_ < next_step_bytes_ || !on_step_) return {};
        next_step_bytes_ = total_bytes_ + STEP_BYTES;
        return on_step_(total_bytes_);
    }

  private:
    OnStep on_step_;
    std::uint64_t total_bytes_ = 0;
    std::uint64_t next_step_bytes_ = STEP_BYTES;
};

}  // namespace mortar
