// FileMutex orders the changes to a log's files: first come, first served, so that a holder that locks it again starves nobody.
// Unlike Mutex it may be destroyed before its guards, as happens when a killed fiber holds the last reference to the log.
// Errors:   CANCELLED, only if the call had to wait, and never with CancelMode::DEFERRED.
// Suspends: lock and wait_for_unlock.
#pragma once

#include <algorithm>
#include <utility>
#include <vector>

#include "core/fiber/event.h"

namespace mortar {

class FileMutex {
  public:
    // Unlocks when destroyed.
    class Guard {
      public:
        Guard(Guard&& other) noexcept : mutex_(std::exchange(other.mutex_, nullptr)) {
            if (mutex_ != nullptr) std::ranges::replace(mutex_->queue_, &other, this);
        }
        Guard& operator=(Guard&&) = delete;
        ~Guard() {
            if (mutex_ == nullptr) return;
            if (mutex_->queue_.front() == this) mutex_->unlocked_.notify_all();
            std::erase(mutex_->queue_, this);
        }

      private:
        friend class FileMutex;
        explicit Guard(FileMutex& mutex) : mutex_(&mutex) { mutex.queue_.push_back(this); }

        FileMutex* mutex_;
    };

    FileMutex() = default;
    ~FileMutex() {
        for (Guard* guard : queue_)
            guard->mutex_ = nullptr;
    }
    FileMutex(const FileMutex&) = delete;
    FileMutex& operator=(const FileMutex&) = delete;

    bool is_locked() const { return !queue_.empty(); }

    Result<Guard> lock(Fiber& fiber, CancelMode mode = CancelMode::ALLOWED) {
        Guard guard(*this);
        while (queue_.front() != &guard)
            MORTAR_TRY(unlocked_.wait(fiber, NEVER, mode));
        return guard;
    }

    // Until the present holder unlocks. Another fiber may hold the lock by the time this returns.
    Result<void> wait_for_unlock(Fiber& fiber) {
        MORTAR_ASSERT(is_locked());
        return unlocked_.wait(fiber);
    }

  private:
    std::vector<Guard*> queue_;  // the holder, then those who wait
    Event unlocked_;
};

// In the order of locking. There are two so that a trim can run while a checkpoint waits for a commit.
struct LogMutexes {
    FileMutex checkpoint;  // held during a checkpoint, a truncation and the end of close
    FileMutex segments;    // held during a trim, a truncation, and a checkpoint's own writes
};

}  // namespace mortar
