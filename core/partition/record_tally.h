// RecordTally knows how many bytes the records between two sequences take, without the padding of their files.
// Shape:     running totals at some ends of records. They are thinned out with their distance from the end, so there are a few
//            hundred at most.
// Invariant: it errs only downwards. At each bound of a range, it misses at most a sixteenth of the bytes that follow that bound,
//            or STEP_BYTES and one record. Records up to known_after() count as empty.
#pragma once

#include <optional>
#include <vector>

#include "core/log/record.h"

namespace mortar {

// A Kafka batch counts as it does in Kafka's files, and a gap counts as nothing.
std::uint64_t tallied_bytes(const Record& record);

class RecordTally {
  public:
    static constexpr std::uint64_t STEP_BYTES = 4096;

    explicit RecordTally(Sequence after = {}) : marks_{{after, 0}}, last_(after) {}

    // The next record ends at `last`.
    void add(Sequence last, std::uint64_t bytes) {
        if (total_ - marks_.back().total >= STEP_BYTES) add_mark();
        last_ = last;
        total_ += bytes;
    }
    // `earlier` ends at known_after().
    void prepend(const RecordTally& earlier);
    void on_truncated(Sequence last);
    void forget_through(Sequence last) {
        if (marks_.size() > 1 && marks_[1].through <= last) drop_marks_before(last);
    }

    Sequence known_after() const { return marks_.front().through; }
    Sequence last() const { return last_; }
    std::uint64_t bytes_between(Sequence after, Sequence through) const;
    void encode(ByteWriter& writer) const;
    // Nothing if the bytes are invalid.
    static std::optional<RecordTally> decode(ByteReader& reader);
    std::size_t mark_count() const { return marks_.size(); }

  private:
    // Only differences between totals have a meaning, so they may wrap around.
    struct Mark {
        Sequence through;
        std::uint64_t total = 0;
    };

    void add_mark();
    void thin_out();
    void drop_marks_before(Sequence last);

    std::vector<Mark> marks_;  // ascending, and never empty
    Sequence last_;
    std::uint64_t total_ = 0;
    std::size_t unthinned_count_ = 0;
};

}  // namespace mortar
