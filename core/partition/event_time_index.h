// EventTimeIndex knows the highest event time in stretches of a log, so that a search by time can skip them. The running maximum
// that records carry cannot do that once the record that set it is deleted.
// Shape: appends feed it, and searches add what was written before the log was opened. It is not stored, and takes 32 bytes for
//        each stretch.
#pragma once

#include <cstdint>
#include <vector>

#include "core/log/record.h"

namespace mortar {

class EventTimeIndex {
  public:
    static constexpr std::uint64_t STRETCH_BYTES = 1U << 20;

    struct Stretch {
        Sequence first;
        Sequence last;
        std::int64_t highest_unix_ms = 0;
        std::uint64_t size_bytes = 0;
    };

    // first: the record's sequence. Forgets the stretches that a truncation has touched.
    void on_appended(const Record& record, Sequence first);
    // A committed record.
    void on_read(const Record& record);
    void forget_through(Sequence trimmed);
    // The stretch that covers the sequence, or null. Valid until the next change.
    const Stretch* find(Sequence sequence) const;

  private:
    void insert(std::vector<Stretch>::iterator before, const Record& record, Sequence first);

    std::vector<Stretch> stretches_;  // ascending and disjoint
};

}  // namespace mortar
