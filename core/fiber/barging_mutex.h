// BargingMutex lets one fiber at a time through a section that suspends. Unlike Mutex it is not fair: unlocking wakes all
// waiters, and whichever fiber runs first gets the lock. So a holder can lock it again without suspending.
// Errors:   CANCELLED, only if the call had to wait, and never with CancelMode::DEFERRED.
// Suspends: lock and wait_for_unlock.
#pragma once

#include <utility>

#include "core/fiber/event.h"

namespace mortar {

class BargingMutex {
  public:
    // Unlocks when destroyed. It may outlive the mutex, as happens when a node is killed.
    class Guard {
      public:
        Guard(Guard&& other) noexcept : mutex_(std::exchange(other.mutex_, nullptr)) {
            if (mutex_ != nullptr) mutex_->holder_ = this;
        }
        Guard& operator=(Guard&&) = delete;
        ~Guard() {
            if (mutex_ == nullptr) return;
            mutex_->holder_ = nullptr;
            mutex_->unlocked_.notify_all();
        }

      private:
        friend class BargingMutex;
        explicit Guard(BargingMutex& mutex) : mutex_(&mutex) { mutex.holder_ = this; }

        BargingMutex* mutex_;
    };

    BargingMutex() = default;
    ~BargingMutex() {
        if (holder_ != nullptr) holder_->mutex_ = nullptr;
    }
    BargingMutex(const BargingMutex&) = delete;
    BargingMutex& operator=(const BargingMutex&) = delete;

    bool is_locked() const { return holder_ != nullptr; }

    Result<Guard> lock(Fiber& fiber, CancelMode mode = CancelMode::ALLOWED) {
        while (is_locked())
            MORTAR_TRY(unlocked_.wait(fiber, NEVER, mode));
        return Guard(*this);
    }

    // Until the present holder unlocks. Another fiber may hold the lock by the time this returns.
    Result<void> wait_for_unlock(Fiber& fiber) {
        MORTAR_ASSERT(is_locked());
        return unlocked_.wait(fiber);
    }

  private:
    Guard* holder_ = nullptr;
    Event unlocked_;
};

}  // namespace mortar
