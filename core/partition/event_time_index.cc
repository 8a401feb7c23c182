#include "core/partition/event_time_index.h"

#include <algorithm>

#include "core/batch/batch_mark.h"

namespace mortar {

void EventTimeIndex::on_appended(const Record& record, Sequence first) {
    while (!stretches_.empty() && stretches_.back().last >= first)
        stretches_.pop_back();
    insert(stretches_.end(), record, first);
}

void EventTimeIndex::on_read(const Record& record) {
    const auto later = std::ranges::lower_bound(stretches_, record.sequence, {}, &Stretch::last);
    if (later == stretches_.end() || later->first > record.last())
        insert(later, record, record.sequence);
}

void EventTimeIndex::insert(std::vector<Stretch>::iterator before, const Record& record,
                            Sequence first) {
    const Stretch added{first, first.plus(record.span - 1), highest_event_time_of(record),
                        record_bytes(record)};
    Stretch* previous = before == stretches_.begin() ? nullptr : &*std::prev(before);
    if (previous == nullptr || previous->last.next() != first ||
        previous->size_bytes >= STRETCH_BYTES) {
        stretches_.insert(before, added);
        return;
    }
    previous->last = added.last;
    previous->highest_unix_ms = std::max(previous->highest_unix_ms, added.highest_unix_ms);
    previous->size_bytes += added.size_bytes;
}

void EventTimeIndex::forget_through(Sequence trimmed) {
    if (stretches_.empty() || stretches_.front().last > trimmed) return;
    stretches_.erase(stretches_.begin(),
                     std::ranges::upper_bound(stretches_, trimmed, {}, &Stretch::last));
}

const EventTimeIndex::Stretch* EventTimeIndex::find(Sequence sequence) const {
    const auto found = std::ranges::lower_bound(stretches_, sequence, {}, &Stretch::last);
    return found != stretches_.end() && found->first <= sequence ? &*found : nullptr;
}

}  // namespace mortar
