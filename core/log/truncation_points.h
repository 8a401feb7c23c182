// The truncation points of a checkpoint, compared with the segments that exist. Only the name of the segment that a truncation
// began hides the removed records in the file before it (J3), so whoever reads a log must know if that segment is gone.
#pragma once

#include <vector>

#include "core/log/checkpoint.h"
#include "core/log/journal_replay.h"

namespace mortar {

class TruncationPoints {
  public:
    // bases: of the log's segments, ascending, at least one.
    TruncationPoints(const Checkpoint& checkpoint, std::vector<Sequence> bases,
                     const JournalReplay& replay);

    // Those inside the log, ascending.
    const std::vector<Sequence>& points() const { return points_; }
    // Those of points() whose segment is gone.
    const std::vector<Sequence>& lost() const { return lost_; }
    // The last truncation stopped before it created its segment. Its point does not count.
    bool was_interrupted() const { return was_interrupted_; }

    // If the checkpoint may lack points, every segment after the last known one is taken for a truncation's.
    void complete();
    // Otherwise the next recovery would believe the checkpoint, whose points differ.
    bool must_be_saved() const { return was_interrupted_ || (has_added_ && is_cut_id_new_); }

  private:
    std::vector<Sequence> bases_;
    std::vector<Sequence> points_;
    std::vector<Sequence> lost_;
    bool may_be_truncated_;
    bool is_cut_id_new_;
    bool was_interrupted_ = false;
    bool has_added_ = false;
};

}  // namespace mortar
