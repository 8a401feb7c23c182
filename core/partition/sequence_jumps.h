// A jump is a very large gap. It follows a loss whose extent nobody knows, so that no position of a lost message is used again.
// SequenceJumps knows those of one log, which lets lags and sizes leave them out.
// Shape:    it keeps a jump that has been trimmed. The log cannot tell of those when it is opened again, but CountStore can.
// Errors:   those of PartitionLog::read.
// Suspends: find.
#pragma once

#include <vector>

#include "core/log/partition_log.h"

namespace mortar {

inline constexpr std::uint64_t JUMP_SPAN_MIN = std::uint64_t{1} << 32;

// Of a jump that follows `last`. It ends at the number of microseconds since 2020, if that is far enough. So it also passes the
// positions of an earlier restore, of which the log knows nothing. 0 if the log has no room for one.
std::uint64_t jump_span(Sequence last, std::uint64_t now_unix_ms);

class SequenceJumps {
  public:
    struct Jump {
        Sequence first;
        Sequence last;
    };

    // It reads one record in JUMP_SPAN_MIN sequences, and so usually none.
    static Result<SequenceJumps> find(Fiber& fiber, PartitionLog& log);

    // sequence: the record's first.
    void on_record(const Record& record, Sequence sequence) {
        if (record.kind == RecordKind::GAP && record.span >= JUMP_SPAN_MIN)
            jumps_.push_back({sequence, sequence.plus(record.span - 1)});
    }
    void on_truncated(Sequence last);
    // Unless it overlaps a known one.
    void add(const Jump& jump);

    // Ascending.
    const std::vector<Jump>& all() const { return jumps_; }
    // The sequences in (after, through] that jumps cover, and the others.
    std::uint64_t jumped_between(Sequence after, Sequence through) const;
    std::uint64_t used_between(Sequence after, Sequence through) const;

  private:
    std::vector<Jump> jumps_;
};

}  // namespace mortar
