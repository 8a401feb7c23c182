#include "core/cold/block_cache.h"

#include <algorithm>

namespace mortar {
namespace {

constexpr std::uint64_t OVERSIZED_PART_FACTOR = 4;

bool expects_reader(const BlockCache::Slot& slot) {
    const auto is_there = [](const auto& reader) { return !reader.expired(); };
    return !slot.first_read && (slot.demand.is_looked_up ||
                                std::ranges::any_of(slot.demand.expected_readers, is_there));
}

}  // namespace

std::uint64_t BlockRef::memory_bytes() const {
    return ColdBlock::memory_bytes(entry());
}

BlockCache::Slot* BlockCache::find(const BlockRef& ref) {
    const auto found = slots_.find(ref);
    return found == slots_.end() ? nullptr : &*found->second;
}

BlockCache::Slot* BlockCache::find(const BlockRef& ref, Sequence sequence) {
    Slot* slot = find(ref);
    return slot != nullptr && slot->data.covers(sequence) ? slot : nullptr;
}

void BlockCache::on_read(const BlockRef& ref, Sequence from, Sequence next) {
    const Slots::iterator slot = slots_.at(ref);
    slot->used_at = clock_.recent();
    if (!slot->first_read) {
        slot->first_read = from;
        if (slot->use == Slot::Use::WHOLE) relist(slot, Slot::Use::WHOLE);
    }
    BlockDemand& demand = slot->demand;
    if (slot->data.covers(next)) {
        demand.position = next;
        if (slot->use == Slot::Use::SPENT || slot->use == Slot::Use::AHEAD)
            relist(slot, Slot::Use::WHOLE);
    } else if (demand.reader_count > 1) {
        --demand.reader_count;
    } else {
        relist(slot, Slot::Use::SPENT);
    }
}

void BlockCache::on_missed(const std::shared_ptr<const void>& reader) {
    for (Slot& slot : whole_) {
        if (slot.first_read) continue;
        std::erase_if(slot.demand.expected_readers,
                      [&reader](const auto& each) { return each.lock() == reader; });
    }
}

bool BlockCache::fits(std::uint64_t bytes) const {
    return used_bytes() == 0 || (used_bytes() + bytes <= options_.cache_bytes &&
                                 bytes <= charge_.room(options_.cache_bytes));
}

bool BlockCache::reserve(std::uint64_t bytes, Urgency urgency, std::size_t waiting_count) {
    while (!fits(bytes)) {
        if (free_unneeded(urgency)) continue;
        if (urgency == Urgency::AHEAD || !free_needed(waiting_count)) return false;
    }
    reserved_bytes_ += bytes;
    charge_.set(used_bytes() + bytes);
    return true;
}

void BlockCache::release(std::uint64_t bytes) {
    MORTAR_ASSERT(bytes <= reserved_bytes_);
    reserved_bytes_ -= bytes;
    charge_.set(used_bytes() - bytes);
}

bool BlockCache::free_unneeded(Urgency urgency) {
    if (!spent_.empty()) {
        erase(spent_.begin());
    } else if (!ahead_.empty() && clock_.now() - ahead_.front().used_at >= options_.reader_idle) {
        erase(ahead_.begin());
    } else if (!ahead_.empty() && urgency == Urgency::AWAITED) {
        erase(std::prev(ahead_.end()));  // it would be needed last
    } else {
        return false;
    }
    return true;
}

// Half of the memory is for the parts that readers keep. Whole blocks pass through the other half.
bool BlockCache::free_needed(std::size_t waiting_count) {
    const std::uint64_t half_bytes = used_bytes() / 2;
    const std::uint64_t share_bytes = half_bytes / (reader_count() + waiting_count + 1);
    const auto is_due = [this](const Slots& slots) {
        return !slots.empty() && clock_.now() - slots.front().listed_at >= options_.reader_grace;
    };
    if (cut_bytes_ > half_bytes && is_due(cut_)) {
        if (!cut(cut_.begin(), share_bytes)) erase(cut_.begin());
    } else if (const Slots::iterator due = find_due_whole(); due != whole_.end()) {
        MORTAR_SOMETIMES(true, "cold: a block is cut down for another reader");
        if (!cut(due, share_bytes)) relist(due, Slot::Use::CUT);
        // A part has at least one record, and large ones would leave little room for the readers that wait.
        if (due->data.memory_bytes() > OVERSIZED_PART_FACTOR * share_bytes) erase(due);
    } else if (whole_.empty() && reserved_bytes_ == 0 && is_due(cut_)) {
        erase(cut_.begin());
    } else {
        return false;
    }
    return true;
}

// On a busy node a reader may be late for its block. Fetching another in its place would only add to the load. But a
// reader that has gone, or needs another block first, must not keep everybody waiting as long.
BlockCache::Slots::iterator BlockCache::find_due_whole() {
    const MonoTime now = clock_.now();
    for (auto slot = whole_.begin(); slot != whole_.end(); ++slot) {
        const Duration age = now - slot->listed_at;
        if (age < options_.reader_grace) break;
        if (!expects_reader(*slot) || age >= options_.reader_idle / 2) return slot;
    }
    return whole_.end();
}

bool BlockCache::cut(Slots::iterator slot, std::uint64_t bytes) {
    const std::uint64_t before = slot->data.memory_bytes();
    if (before <= bytes + bytes / 2) return false;
    ColdBlock part = slot->data.part_from(slot->demand.position, bytes);
    if (part.memory_bytes() >= before) return false;
    const std::uint64_t freed = before - part.memory_bytes();
    relist(slot, Slot::Use::CUT);
    slot->data = std::move(part);
    slot->demand.reader_count = 0;
    cut_bytes_ -= freed;
    charge_.set(used_bytes() - freed);
    return true;
}

void BlockCache::insert(const BlockRef& ref, ColdBlock data, const BlockDemand& demand) {
    if (const auto part = slots_.find(ref); part != slots_.end()) erase(part->second);
    charge_.set(used_bytes() + data.memory_bytes());
    const bool is_awaited = demand.reader_count > 0;
    const auto slot = spent_.insert(spent_.end(), {ref, std::move(data), demand, is_awaited});
    slot->used_at = clock_.now();
    slots_.emplace(ref, slot);
    relist(slot, is_awaited ? Slot::Use::WHOLE : Slot::Use::AHEAD);
}

void BlockCache::expire() {
    const MonoTime now = clock_.now();
    for (Slots* slots : {&whole_, &cut_}) {
        for (auto next = slots->begin(); next != slots->end();) {
            const auto slot = next++;
            if (now - slot->used_at >= options_.reader_idle) relist(slot, Slot::Use::SPENT);
        }
    }
    for (Slots* slots : {&spent_, &ahead_}) {
        while (!slots->empty() && now - slots->front().listed_at >= options_.block_lifetime)
            erase(slots->begin());
    }
}

BlockCache::Slots& BlockCache::list_of(Slot::Use use) {
    switch (use) {
        case Slot::Use::SPENT:
            return spent_;
        case Slot::Use::AHEAD:
            return ahead_;
        case Slot::Use::WHOLE:
            return whole_;
        case Slot::Use::CUT:
            return cut_;
    }
    MORTAR_UNREACHABLE();
}

void BlockCache::relist(Slots::iterator slot, Slot::Use use) {
    if (slot->use == Slot::Use::CUT) cut_bytes_ -= slot->data.memory_bytes();
    if (use == Slot::Use::CUT) cut_bytes_ += slot->data.memory_bytes();
    list_of(use).splice(list_of(use).end(), list_of(slot->use), slot);
    slot->use = use;
    slot->listed_at = clock_.recent();
}

void BlockCache::erase(Slots::iterator slot) {
    relist(slot, Slot::Use::SPENT);
    charge_.set(used_bytes() - slot->data.memory_bytes());
    slots_.erase(slot->ref);
    spent_.erase(slot);
}

}  // namespace mortar
