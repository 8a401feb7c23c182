#include "core/deliver/workers.h"

#include <algorithm>

#include "core/base/assert.h"

namespace mortar {

std::uint64_t fair_share(std::uint64_t available_count, std::uint64_t leased_count,
                         std::uint64_t held_count, std::size_t worker_count) {
    if (worker_count <= 1) return UINT32_MAX;
    // Rounded down, because otherwise the first workers would leave nothing for the last.
    const std::uint64_t each = (available_count + leased_count) / worker_count;
    return each > held_count ? each - held_count : 1;
}

Workers::Workers(const Clock& clock, TimerQueue& timers, PartitionIndex partition,
                 const HolderTable& holders)
    : clock_(clock),
      partition_(partition),
      holders_(holders),
      turn_(timers, [this] { wake_next(); }) {}

Holder Workers::add(PartitionOwner& worker) {
    const bool is_full = ++count_ == slots_.size();
    const auto slot =
        is_full ? slots_.emplace(slots_.end())
                : std::ranges::find(slots_.begin() + 1, slots_.end(), nullptr, &Slot::worker);
    MORTAR_ASSERT(slots_.size() <= UINT16_MAX);
    *slot = {&worker};
    return static_cast<Holder>(slot - slots_.begin());
}

void Workers::remove(Holder holder) {
    Slot& slot = slots_.at(holder);
    MORTAR_ASSERT(slot.worker != nullptr);
    drained_.erase({slot.served_order, holder});
    held_up_.erase(holder);
    slot = {};
    --count_;
}

void Workers::on_served(Holder holder, bool has_more) {
    line_up_held_up();
    Slot& slot = slots_.at(holder);
    drained_.erase({slot.served_order, holder});
    slot.served_order = ++last_served_order_;
    turn_.cancel();
    if (has_more) wake_next();
}

void Workers::on_drained(Holder holder) {
    drained_.emplace(slots_.at(holder).served_order, holder);
    turn_.cancel();
}

void Workers::on_held_up(Holder holder) {
    drained_.erase({slots_.at(holder).served_order, holder});
    held_up_.insert(holder);
}

void Workers::line_up_held_up() {
    for (const Holder holder : held_up_)
        drained_.emplace(slots_[holder].served_order, holder);
    held_up_.clear();
}

// Waiting workers are woken one at a time, so one that has just been served could ask again before all have had their turn.
bool Workers::gives_way(Holder holder, std::uint64_t total_count) {
    if (holders_.held_count(holder) < total_count / count_) return false;
    const std::uint64_t load = load_of(holder);
    const bool is_another_first = std::ranges::any_of(drained_, [&](const auto& entry) {
        return at(entry.second).is_waiting() && load_of(entry.second) < load;
    });
    if (!is_another_first) return false;
    drained_.emplace(slots_.at(holder).served_order, holder);
    on_ready(partition_);
    return true;
}

std::uint64_t Workers::load_of(Holder holder) const {
    return std::uint64_t{at(holder).held_count()} +
           (holders_.is_stuck(holder) ? HELD_COUNT_MAX : 0);
}

void Workers::on_ready(PartitionIndex /*partition*/) {
    line_up_held_up();
    if (!turn_.is_armed()) wake_next();
}

void Workers::wake_all() {
    line_up_held_up();
    turn_.cancel();
    while (!drained_.empty())
        wake(drained_.begin()->second);
}

void Workers::wake_next() {
    Holder best = NO_HOLDER;
    std::uint64_t best_load = UINT64_MAX;
    for (auto it = drained_.begin(); it != drained_.end() && best_load > 0;) {
        const Holder holder = (it++)->second;
        // It will look when it next asks.
        if (!at(holder).is_waiting()) {
            wake(holder);
            continue;
        }
        const std::uint64_t load = load_of(holder);
        if (load >= best_load) continue;
        best = holder;
        best_load = load;
    }
    if (best != NO_HOLDER) wake(best);
    if (!drained_.empty()) turn_.arm(clock_.now() + WORKER_TURN_MAX);
}

void Workers::wake(Holder holder) {
    drained_.erase({slots_[holder].served_order, holder});
    at(holder).on_ready(partition_);
}

}  // namespace mortar
