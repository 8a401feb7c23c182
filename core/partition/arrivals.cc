#include "core/partition/arrivals.h"

#include <algorithm>

namespace mortar {

void Arrivals::add(Sequence sequence, std::uint64_t message_bytes, MonoTime now,
                   std::uint64_t count) {
    message_bytes_ += message_bytes;
    if (sequence != last_.next()) spans_.clear();
    last_ = sequence.plus(count - 1);
    if (!spans_.empty() && now - spans_.back().began < SPAN_MIN) {
        spans_.back().ended = now;
        return;
    }
    if (spans_.size() == SPANS_MAX) join_two(now);
    spans_.push_back({sequence, now, now});
}

void Arrivals::on_opened(Sequence last, MonoTime now) {
    for (Mark& mark : restored_)
        mark.through = std::min(mark.through, last);
    opened_with_ = last;
    opened_at_ = now;
}

void Arrivals::on_truncated(Sequence last) {
    on_opened(std::min(opened_with_, last), opened_at_);
    std::erase_if(spans_, [last](const Span& span) { return span.first > last; });
    last_ = std::min(last_, last);
}

Sequence Arrivals::present_at(MonoTime time) const {
    Sequence present;
    for (const Mark& mark : marks(Sequence(0), Sequence(UINT64_MAX))) {
        if (mark.time <= time) present = mark.through;
    }
    return present;
}

std::vector<Arrivals::Mark> Arrivals::marks(Sequence after, Sequence through) const {
    std::vector<Mark> marks;
    const auto add_mark = [&](Sequence last, MonoTime time) {
        if (std::min(last, through) <= after) return;
        after = std::min(last, through);
        marks.push_back({after, time});
    };
    for (const Mark& mark : restored_)
        add_mark(mark.through, mark.time);
    add_mark(opened_with_, opened_at_);
    for (std::size_t i = 0; i < spans_.size(); ++i) {
        add_mark(i + 1 == spans_.size() ? last_ : Sequence(spans_[i + 1].first.value - 1),
                 std::max(spans_[i].ended, opened_at_));
    }
    return marks;
}

void Arrivals::restore(const std::vector<Mark>& marks) {
    restored_.clear();
    for (const Mark& mark : marks) {
        // So that restarts do not add up: a mark goes if its neighbours' ages differ by less than an eighth.
        const std::size_t count = restored_.size();
        if (count >= 2 && mark.time - restored_[count - 2].time < (opened_at_ - mark.time) / 8)
            restored_.pop_back();
        restored_.push_back({std::min(mark.through, opened_with_), mark.time});
    }
}

void Arrivals::join_two(MonoTime now) {
    std::size_t best = 0;
    std::int64_t best_worth = -1;
    for (std::size_t i = 0; i + 1 < spans_.size(); ++i) {
        // At least SPAN_MIN: that far they begin apart.
        const Duration length = spans_[i + 1].ended - spans_[i].began;
        const std::int64_t worth = (now - spans_[i + 1].ended).ns / length.to_us();
        if (worth <= best_worth) continue;
        best = i;
        best_worth = worth;
    }
    spans_[best].ended = spans_[best + 1].ended;
    spans_.erase(spans_.begin() + static_cast<std::ptrdiff_t>(best) + 1);
}

std::optional<MonoTime> Arrivals::time_of(Sequence sequence) const {
    if (spans_.empty() || sequence < spans_.front().first || sequence > last_) return std::nullopt;
    const auto next =
        std::upper_bound(spans_.begin(), spans_.end(), sequence,
                         [](Sequence wanted, const Span& span) { return wanted < span.first; });
    const Span& span = *std::prev(next);
    const Sequence span_last = next == spans_.end() ? last_ : Sequence(next->first.value - 1);
    const std::uint64_t steps = sequence_distance(span.first, span_last);
    if (steps == 0) return span.began;
    const Duration step = (span.ended - span.began) / static_cast<std::int64_t>(steps);
    return span.began + step * static_cast<std::int64_t>(sequence_distance(span.first, sequence));
}

}  // namespace mortar
