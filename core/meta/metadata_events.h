// MetadataEvents tells the metadata log's users, and the fibers that wait inside it, what has changed. The callbacks are
// described in metadata_log.h. All are optional, and are called at once.
#pragma once

#include <functional>
#include <utility>

#include "core/fiber/event.h"
#include "core/meta/catalog.h"
#include "core/replica/replicated_log.h"

namespace mortar {

class MetadataEvents {
  public:
    explicit MetadataEvents(ReplicatedLog& log) : log_(log) {}

    void set_observer(ReplicatedLogObserver* observer) { observer_ = observer; }
    void set_on_applied(std::function<void(const Mutation&)> call) {
        on_applied_ = std::move(call);
    }
    void set_on_flushed(std::function<void()> call) { on_flushed_ = std::move(call); }
    void set_on_replaced(std::function<void()> call) { on_replaced_ = std::move(call); }

    // Until the term, the status, or how far the log is synced or committed may have changed. TIMED_OUT, CANCELLED.
    Result<void> wait(Fiber& fiber, MonoTime deadline = NEVER) {
        return changed_.wait(fiber, deadline);
    }
    void wake_waiters() { changed_.notify_all(); }

    void appended() {
        if (observer_ != nullptr) observer_->on_appended(log_);
    }
    void flushed() {
        wake_waiters();
        if (on_flushed_) on_flushed_();
        if (observer_ != nullptr) observer_->on_flushed(log_);
    }
    void applied(const Mutation& mutation) {
        if (on_applied_) on_applied_(mutation);
    }
    void replaced() {
        if (on_replaced_) on_replaced_();
    }
    void status_changed() {
        wake_waiters();
        if (observer_ != nullptr) observer_->on_state_changed(log_);
    }
    void snapshot_installed() {
        wake_waiters();
        replaced();
        status_changed();
        if (observer_ != nullptr) observer_->on_flushed(log_);
    }

  private:
    ReplicatedLog& log_;
    ReplicatedLogObserver* observer_ = nullptr;
    std::function<void(const Mutation&)> on_applied_;
    std::function<void()> on_flushed_;
    std::function<void()> on_replaced_;
    Event changed_;
};

}  // namespace mortar
