// SegmentList is a log's directory as the log knows it: where the log starts, its segments in order, and which of them are
// open for reading. It changes no file; the callers do that first.
// Owns:      the segments, shared with fibers that read them.
// Invariant: base sequences ascend, and all are above trimmed(). A segment ends where the next one begins.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/log/segment.h"

namespace mortar {

// A split has moved the records at the end of a segment, through `last`, to a segment of their own.
struct SplitSegment {
    const Segment* old = nullptr;
    Segment* copy = nullptr;
    Sequence last;
};

// Where a record ends on disk.
struct LogPosition {
    Sequence sequence;
    LeaderEpoch leader_epoch;
    Segment* segment = nullptr;  // null if the record is trimmed, or the log is empty
    std::uint64_t end_offset = 0;

    LogEnd log_end() const { return {sequence, leader_epoch}; }
    void follow(const SplitSegment& split) {
        if (segment != split.old) return;
        MORTAR_ASSERT(sequence == split.last);
        segment = split.copy;
        end_offset = split.copy->size_bytes();
    }
};

class SegmentList {
  public:
    using Segments = std::vector<std::shared_ptr<Segment>>;
    struct Found {
        std::shared_ptr<Segment> segment;  // null before the first one
        std::optional<Sequence> last;      // before the next segment, if there is one

        Sequence last_at_most(Sequence limit) const {
            return std::min(last.value_or(limit), limit);
        }
    };

    SegmentList(Disk& disk, std::string directory, const LogEnd& trimmed, Segments segments,
                std::vector<Sequence> truncation_points = {});

    Disk& disk() const { return disk_; }
    const std::string& directory() const { return directory_; }
    // Must precede the creation of a file. Errors: those of Disk.
    Result<void> create_directory(Fiber& fiber);

    // The record before the first one.
    const LogEnd& trimmed() const { return trimmed_; }
    const Segments& all() const { return segments_; }
    // For a caller that suspends, during which the list may change.
    Segments snapshot() const { return segments_; }
    bool empty() const { return segments_.empty(); }
    Segment& newest() const;
    // The segment whose range includes the sequence.
    Found find(Sequence sequence) const;
    // last: of the log.
    std::vector<SegmentExtent> extents(Sequence last) const;

    Segment& add(Sequence base_sequence, const Layout& layout);
    // It holds no record, and another file is about to take its name.
    void drop_newest();
    // It takes over the end of an existing segment.
    void insert(std::shared_ptr<Segment> segment);
    // The log now starts after this record, which ends a segment.
    void trim(const LogEnd& last);

    // As in the checkpoint. A new one replaces those after it.
    const std::vector<Sequence>& truncation_points() const { return truncation_points_; }
    void add_truncation_point(Sequence first_removed);
    // A truncation is about to replace the files of the segments from here on. If it fails, they stay in that state.
    void begin_truncation(Sequence first_removed);
    void end_truncation(const LogPosition& kept);
    // Its file may be missing, or be the empty one that takes its place. Neither is corruption.
    bool is_being_removed(const Segment& segment) const;
    // If this changes during a read, the bytes may belong to neither the old log nor the new one.
    std::uint64_t truncation_count() const { return truncation_count_; }

    // Before a read. Closes the least recently read file if too many are open; the newest segment does not count.
    void touch(Segment& segment);
    void close_files();

  private:
    Segments::const_iterator first_after(Sequence sequence) const;
    void erase(Segments::const_iterator from, Segments::const_iterator to);

    Disk& disk_;
    std::string directory_;
    LogEnd trimmed_;
    Segments segments_;
    std::vector<Sequence> truncation_points_;
    std::vector<Segment*> recently_read_;  // latest first
    bool is_directory_durable_;
    std::optional<Sequence> first_removed_;
    std::uint64_t truncation_count_ = 0;
};

}  // namespace mortar
