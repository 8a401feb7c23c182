// Frees the trimmed part of a segment by copying the rest to a segment of its own.
// A segment ends where the next one begins, so the copy takes over its records as soon as it has its name, and the log is whole
// at every moment. The new start is written under its temporary name before that, and put in place afterwards. Recovery
// syncs a directory that has this temporary file, because the name of the copy may not be durable then.
// Errors:   those of Disk and of the log's reads.
// Suspends: what takes Fiber&.
#pragma once

#include <optional>

#include "core/log/log_reader.h"
#include "core/log/segment_rewrite.h"

namespace mortar {

class SegmentSplit {
  public:
    // The copy takes the records after `start` up to `last`, which ends their segment.
    SegmentSplit(Env& env, std::string directory, LogStart start, Sequence last)
        : env_(env), directory_(std::move(directory)), start_(std::move(start)), last_(last) {}

    // Changes nothing that recovery reads. may_go_on is asked between the steps, and last of all.
    Result<void> prepare(Fiber& fiber, LogReader& log,
                         const std::function<Result<void>()>& may_go_on);
    // Returns the copy, whose size is the end of its last record. After an error the log must be opened again.
    Result<std::shared_ptr<Segment>> commit(Fiber& fiber);

  private:
    Result<void> write_files(Fiber& fiber, LogReader& log,
                             const std::function<Result<void>()>& may_go_on);
    Sequence first() const { return start_.trimmed.last.next(); }

    Env& env_;
    std::string directory_;
    LogStart start_;
    Sequence last_;
    std::optional<SegmentRewrite> copy_;
};

// Appends the parts of a segment that lie before the entries of its index, about piece_bytes each. Returns their total size.
std::uint64_t add_leading_pieces(const Segment& segment, Sequence last, std::uint64_t piece_bytes,
                                 std::vector<SegmentExtent>& pieces);

}  // namespace mortar
