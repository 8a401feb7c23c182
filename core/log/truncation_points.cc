#include "core/log/truncation_points.h"

#include <algorithm>
#include <utility>

namespace mortar {

TruncationPoints::TruncationPoints(const Checkpoint& checkpoint, std::vector<Sequence> bases,
                                   const JournalReplay& replay)
    : bases_(std::move(bases)),
      may_be_truncated_(replay.cut_id() != 0u),
      is_cut_id_new_(replay.is_cut_id_new()) {
    MORTAR_ASSERT(!bases_.empty());
    for (const Sequence point : checkpoint.truncation_points) {
        if (point <= bases_.front()) continue;
        const auto at = std::ranges::lower_bound(bases_, point);
        if (at == bases_.end() || *at != point) {
            // Until the manifest has its cut id, the node has confirmed nothing after the truncation.
            was_interrupted_ = point == checkpoint.next_sequence && is_cut_id_new_;
            if (was_interrupted_) break;
            bases_.insert(at, point);
            lost_.push_back(point);
        }
        points_.push_back(point);
    }
}

void TruncationPoints::complete() {
    // The checkpoint is lost or of format 2, or has dropped points whose segments a truncation did not get to remove.
    const bool may_lack_points = points_.empty() ? may_be_truncated_ : is_cut_id_new_;
    if (!may_lack_points) return;
    const Sequence last_known = points_.empty() ? bases_.front() : points_.back();
    has_added_ = bases_.back() > last_known;
    points_.insert(points_.end(), std::ranges::upper_bound(bases_, last_known), bases_.end());
    if (points_.size() > TRUNCATION_POINTS_MAX)
        points_.erase(points_.begin(), points_.end() - TRUNCATION_POINTS_MAX);
}

}  // namespace mortar
