#include "core/produce/append_queue.h"

#include <algorithm>
#include <utility>

#include "core/base/assert.h"

namespace mortar {

// Lives on the waiting fiber's stack.
class AppendQueue::Entry {
  public:
    Entry(AppendQueue& queue, Request request)
        : queue_(queue),
          bytes_(request.bytes),
          place_(queue.entries_.emplace(queue.finish_time_of(request), &woken_)) {
        queue_.queued_bytes_ += bytes_;
    }
    ~Entry() {
        queue_.queued_bytes_ -= bytes_;
        queue_.entries_.erase(place_);
        queue_.on_room();
    }
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

    bool is_first() const { return place_ == queue_.entries_.begin(); }
    std::uint64_t finish_time() const { return place_->first; }
    Event& woken() { return woken_; }

  private:
    AppendQueue& queue_;
    std::uint64_t bytes_;
    Event woken_;
    Entries::iterator place_;
};

AppendQueue::AppendQueue(const Clock& clock, FindRoom find_room)
    : clock_(clock), find_room_(std::move(find_room)) {}

bool AppendQueue::try_pass(Request request) {
    if (find_room_(queued_bytes_, request.bytes) == Room::FREE) return true;
    const std::uint64_t finish_time = finish_time_of(request);
    if (entries_.empty() || finish_time >= entries_.begin()->first ||
        find_room_(0, request.bytes) != Room::FREE)
        return false;
    virtual_time_ = finish_time;
    return true;
}

Result<void> AppendQueue::wait(Fiber& fiber, Request request,
                               const std::function<MonoTime()>& deadline) {
    constexpr Duration MEMORY_POLL_INTERVAL = milliseconds(2);
    Entry entry(*this, request);
    while (true) {
        const Room room = entry.is_first() ? find_room_(0, request.bytes) : Room::WINDOW_FULL;
        if (room == Room::FREE) break;
        const MonoTime now = clock_.now();
        MonoTime until = deadline();
        MORTAR_SOMETIMES(now >= until, "publish: the wait for a turn times out");
        if (now >= until) return make_error(ErrorCode::TIMED_OUT);
        MORTAR_SOMETIMES(true, "publish: a request waits for its turn");
        if (room == Room::MEMORY_FULL) until = std::min(until, now + MEMORY_POLL_INTERVAL);
        Result<void> woken = entry.woken().wait(fiber, until);
        if (woken.is(ErrorCode::CANCELLED)) return woken;
    }
    virtual_time_ = entry.finish_time();
    return {};
}

void AppendQueue::on_room() {
    if (!entries_.empty()) entries_.begin()->second->notify_all();
}

std::uint64_t AppendQueue::finish_time_of(Request request) const {
    // Otherwise the largest requests would run into their deadlines behind many small ones.
    constexpr std::uint64_t COST_BYTES_MAX = 256U << 10;
    return virtual_time_ + (request.had_turn ? 0 : std::min(request.bytes, COST_BYTES_MAX));
}

}  // namespace mortar
