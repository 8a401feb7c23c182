// CheckpointBudget bounds the bytes that a start reads after the checkpoints of all logs of a node. Beyond the bound, it asks
// the logs that have waited longest for a checkpoint. So logs with equal traffic take turns, and idle logs cost a busy one nothing.
// The bound is soft: a log stops counting when it is asked, not when its checkpoint is durable.
// Suspends: nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>

namespace mortar {

class CheckpointBudget {
  public:
    // A log with at most bytes_max / SHARES_MAX is not worth a checkpoint, and is not counted.
    static constexpr std::uint64_t SHARES_MAX = 8192;

    explicit CheckpointBudget(std::uint64_t bytes_max) : bytes_max_(bytes_max) {}
    CheckpointBudget(const CheckpointBudget&) = delete;
    CheckpointBudget& operator=(const CheckpointBudget&) = delete;

    // What one log takes of the budget.
    class Share {
      public:
        // on_due is called when the share becomes due. It must not change any share.
        Share(std::shared_ptr<CheckpointBudget> budget, std::function<void()> on_due)
            : budget_(std::move(budget)), on_due_(std::move(on_due)) {}
        ~Share() { release(); }
        Share(const Share&) = delete;
        Share& operator=(const Share&) = delete;

        // A due share is not counted, and stays due until release.
        bool is_due() const { return is_due_; }
        // bytes: all that follows the log's checkpoint. This share or others may become due.
        void grow_to(std::uint64_t bytes);
        // The same for a share that is not due, but none becomes due.
        void count(std::uint64_t bytes);
        void release();

      private:
        std::shared_ptr<CheckpointBudget> budget_;
        std::function<void()> on_due_;
        std::optional<std::list<Share*>::iterator> place_;
        std::uint64_t bytes_ = 0;
        bool is_due_ = false;
    };

  private:
    std::uint64_t bytes_max_;
    std::uint64_t bytes_ = 0;
    std::list<Share*> shares_;  // the longest waiting first
};

}  // namespace mortar
