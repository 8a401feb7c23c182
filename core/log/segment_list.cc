#include "core/log/segment_list.h"

#include <algorithm>
#include <utility>

#include "core/log/checkpoint.h"
#include "core/log/partition_log.h"
#include "core/log/whole_file.h"

namespace mortar {

SegmentList::SegmentList(Disk& disk, std::string directory, const LogEnd& trimmed,
                         Segments segments, std::vector<Sequence> truncation_points)
    : disk_(disk),
      directory_(std::move(directory)),
      trimmed_(trimmed),
      segments_(std::move(segments)),
      truncation_points_(std::move(truncation_points)),
      is_directory_durable_(!segments_.empty()) {
    MORTAR_ASSERT(std::ranges::is_sorted(segments_, {}, &Segment::base_sequence));
}

Result<void> SegmentList::create_directory(Fiber& fiber) {
    if (!is_directory_durable_) MORTAR_TRY(make_folders_durably(fiber, disk_, directory_));
    is_directory_durable_ = true;
    return {};
}

Segment& SegmentList::newest() const {
    MORTAR_ASSERT(!empty());
    return *segments_.back();
}

SegmentList::Found SegmentList::find(Sequence sequence) const {
    const auto next = first_after(sequence);
    Found found;
    if (next != segments_.begin()) found.segment = *(next - 1);
    if (next != segments_.end()) found.last = Sequence((*next)->base_sequence().value - 1);
    return found;
}

std::vector<SegmentExtent> SegmentList::extents(Sequence last) const {
    std::vector<SegmentExtent> extents;
    for (const auto& segment : segments_) {
        if (!extents.empty()) extents.back().last = Sequence(segment->base_sequence().value - 1);
        extents.push_back({last, segment->size_bytes()});
    }
    return extents;
}

Segment& SegmentList::add(Sequence base_sequence, const Layout& layout) {
    MORTAR_ASSERT(base_sequence > (empty() ? trimmed_.last : newest().base_sequence()));
    return *segments_.emplace_back(
        std::make_shared<Segment>(disk_, directory_, base_sequence, layout));
}

void SegmentList::drop_newest() {
    MORTAR_ASSERT(!empty());
    erase(segments_.end() - 1, segments_.end());
}

void SegmentList::insert(std::shared_ptr<Segment> segment) {
    const auto next = first_after(segment->base_sequence());
    MORTAR_ASSERT(next != segments_.begin() &&
                  (*(next - 1))->base_sequence() < segment->base_sequence());
    segments_.insert(next, std::move(segment));
}

void SegmentList::trim(const LogEnd& last) {
    MORTAR_ASSERT(last.last > trimmed_.last);
    trimmed_ = last;
    std::erase_if(truncation_points_, [&](Sequence point) { return point <= last.last.next(); });
    erase(segments_.begin(), first_after(last.last));
    MORTAR_ASSERT(empty() || segments_.front()->base_sequence() == last.last.next());
    MORTAR_SOMETIMES(empty(), "log: all of it is trimmed");
}

void SegmentList::add_truncation_point(Sequence first_removed) {
    const Sequence first = trimmed_.last.next();
    std::erase_if(truncation_points_,
                  [&](Sequence point) { return point <= first || point >= first_removed; });
    if (truncation_points_.size() == TRUNCATION_POINTS_MAX)
        truncation_points_.erase(truncation_points_.begin());
    if (first_removed > first) truncation_points_.push_back(first_removed);
}

void SegmentList::begin_truncation(Sequence first_removed) {
    MORTAR_ASSERT(!first_removed_ && is_directory_durable_);
    first_removed_ = first_removed;
}

void SegmentList::end_truncation(const LogPosition& kept) {
    MORTAR_ASSERT(first_removed_ == kept.sequence.next());
    first_removed_.reset();
    ++truncation_count_;
    erase(first_after(kept.sequence), segments_.end());
    MORTAR_ASSERT(kept.segment == (empty() ? nullptr : &newest()));
    if (kept.segment != nullptr) kept.segment->forget_behind(kept.sequence);
}

bool SegmentList::is_being_removed(const Segment& segment) const {
    return first_removed_ && segment.base_sequence() >= *first_removed_;
}

void SegmentList::touch(Segment& segment) {
    if (&segment == &newest()) return;
    std::erase(recently_read_, &segment);
    recently_read_.insert(recently_read_.begin(), &segment);
    while (recently_read_.size() > LOG_OPEN_SEGMENTS_MAX) {
        if (recently_read_.back() != &newest()) recently_read_.back()->close_file();
        recently_read_.pop_back();
    }
}

void SegmentList::close_files() {
    for (const auto& segment : segments_)
        segment->close_file();
}

SegmentList::Segments::const_iterator SegmentList::first_after(Sequence sequence) const {
    return std::ranges::upper_bound(segments_, sequence, {}, &Segment::base_sequence);
}

void SegmentList::erase(Segments::const_iterator from, Segments::const_iterator to) {
    for (auto at = from; at != to; ++at)
        std::erase(recently_read_, at->get());
    segments_.erase(from, to);
}

}  // namespace mortar
