// arrivals: what came into a partition's log in this life of the process: when, and how much. Restored marks give
//            the least age of earlier records.
// Shape:     records that came one after the other are a span; inside it they count as evenly spread. Of more than SPANS_MAX two
//            neighbours become one: those whose common length is the smallest part of their age. So the time of a record is
//            known the less exactly the longer ago it is, and memory does not grow.
// Units:     message_bytes = key + value; of a Kafka batch, its size as stored.
// Invariant: the spans hold every record from the first that is known to the last one. What does not go on there (the log was
//            cut) starts anew.
// Source:    contract 5 (mortarmq_topic_bytes_total, mortarmq_e2e_latency_ms), E2: the wall clock in the records tells no
//            latency.
#pragma once

#include <optional>
#include <vector>

#include "core/base/ids.h"
#include "core/env/clock.h"

namespace mortar {

class Arrivals {
  public:
    static constexpr std::size_t SPANS_MAX = 32;
    // Shorter spans are not worth a place.
    static constexpr Duration SPAN_MIN = milliseconds(1);

    // All records up to this one were in the log at that time.
    struct Mark {
        Sequence through;
        MonoTime time;
    };

    // count: how many sequences the record covers.
    void add(Sequence sequence, std::uint64_t message_bytes, MonoTime now, std::uint64_t count = 1);
    // Nothing for a record that was there before, or is not there yet.
    std::optional<MonoTime> time_of(Sequence sequence) const;
    // The log was opened, with these records in it.
    void on_opened(Sequence last, MonoTime now);
    void on_truncated(Sequence last);
    // All records up to the result were in the log at that time, as far as they are in it now. It errs only downwards.
    Sequence present_at(MonoTime time) const;
    // What present_at knows of these records, oldest first.
    std::vector<Mark> marks(Sequence after, Sequence through) const;
    // Takes marks from before the log was opened.
    void restore(const std::vector<Mark>& marks);
    std::uint64_t message_bytes() const { return message_bytes_; }

  private:
    struct Span {
        Sequence first;  // it ends where the next one begins
        MonoTime began;
        MonoTime ended;
    };
    void join_two(MonoTime now);

    std::vector<Mark> restored_;
    std::vector<Span> spans_;
    Sequence last_;
    Sequence opened_with_;
    MonoTime opened_at_;
    std::uint64_t message_bytes_ = 0;
};

}  // namespace mortar
