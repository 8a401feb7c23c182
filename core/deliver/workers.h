// Workers are those who take messages from one shared partition of a group, in either protocol. It decides whom to wake.
// Shape:     a worker looks for messages when it gets on_ready, and then reports what it found with on_served, on_drained or
//            on_held_up.
//            Only one is woken at a time: the one that holds least, and of those the one that was served longest ago.
// Owns:      its timer. A worker is borrowed from add to remove.
// Suspends:  lock_reading.
// Invariant: while a message may be ready and a worker waits that has not tried it, a worker has been woken or the timer is armed.
#pragma once

#include <set>
#include <vector>

#include "core/deliver/partition_owner.h"
#include "core/deliver/redelivery.h"
#include "core/fiber/mutex.h"
#include "core/fiber/timers.h"

namespace mortar {

// The worker that was woken may be held up by its socket or by another partition. After this, the next one is woken too.
inline constexpr Duration WORKER_TURN_MAX = milliseconds(5);

// How many more messages a worker should take, so that all end up with about the same number. At least one, because the others may
// not be asking. leased_count includes held_count.
std::uint64_t fair_share(std::uint64_t available_count, std::uint64_t leased_count,
                         std::uint64_t held_count, std::size_t worker_count);

class Workers final : public ReadyListener {
  public:
    Workers(const Clock& clock, TimerQueue& timers, PartitionIndex partition,
            const HolderTable& holders);

    Holder add(PartitionOwner& worker);
    void remove(Holder holder);
    PartitionOwner& at(Holder holder) const { return *slots_.at(holder).worker; }
    std::size_t count() const { return count_; }

    // Held from choosing what to read until it is leased, so that workers do not all read the same messages.
    Result<Mutex::Guard> lock_reading(Fiber& fiber) { return reading_.lock(fiber); }
    // The worker has taken messages, and will look again by itself.
    void on_served(Holder holder, bool has_more);
    // The worker has found nothing, and will not look again before on_ready.
    void on_drained(Holder holder);
    // The worker cannot read the lowest message yet. It gets on_ready again once another message may be the lowest.
    void on_held_up(Holder holder);
    // True if the worker has its share of total_count messages while one that holds less is waiting. It then counts as drained.
    bool gives_way(Holder holder, std::uint64_t total_count);
    void on_ready(PartitionIndex partition) override;
    // The partition has ended.
    void wake_all();

  private:
    struct Slot {
        PartitionOwner* worker = nullptr;
        std::uint64_t served_order = 0;
    };
    std::uint64_t load_of(Holder holder) const;
    void line_up_held_up();
    void wake_next();
    void wake(Holder holder);

    const Clock& clock_;
    PartitionIndex partition_;
    const HolderTable& holders_;
    std::vector<Slot> slots_{1};  // by holder
    std::size_t count_ = 0;
    std::set<std::pair<std::uint64_t, Holder>> drained_;  // by served_order
    std::set<Holder> held_up_;  // the timer passes them over, or they would poll
    std::uint64_t last_served_order_ = 0;
    Timer turn_;
    Mutex reading_;
};

}  // namespace mortar
