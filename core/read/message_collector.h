// MessageCollector builds the result of one MessageReader::read from the records and runs that cover it, in order.
// Owns:     copies of what it takes from runs.
// Errors:   those of BatchExpander.
// Suspends: nothing.
#pragma once

#include "core/read/batch_decoder.h"
#include "core/read/message_reader.h"

namespace mortar {

class MessageCollector {
  public:
    MessageCollector(Sequence from, Sequence through, std::uint64_t bytes_max)
        : from_(from), through_(through), bytes_max_(bytes_max), next_(from) {}

    Sequence next() const { return next_; }
    bool is_empty() const { return next_ == from_; }
    bool is_full() const {
        return is_stopped_ || next_ > through_ || used_bytes_ >= bytes_max_ ||
               result_.records.size() >= ENOUGH_MESSAGES;
    }

    // Both must cover next(). False, and no change, for a batch that should be cached: one that is compressed, large, or wanted
    // only in part (a native one: in a small part).
    Result<bool> try_add(const Record& stored);
    // It stops before an oversized message.
    void add(const DecodedRun& run);
    // stored: what the records came from.
    Messages finish(RecordBatch stored);

  private:
    // A tiny message takes far more memory as a Record than in its batch.
    static constexpr std::size_t ENOUGH_MESSAGES = 4096;

    bool is_gap() const { return result_.is_gap() && !is_empty(); }
    bool is_direct(const Record& batch) const;
    void add_gap(Sequence end);
    Result<void> add_native_batch(const Record& batch);
    Result<void> add_kafka_batch(const Record& batch);
    ByteSpan copy(ByteSpan bytes);

    Sequence from_;
    Sequence through_;
    std::uint64_t bytes_max_;
    Sequence next_;
    std::uint64_t used_bytes_ = 0;
    bool is_stopped_ = false;
    bool borrows_ = false;
    Messages result_;
    std::shared_ptr<ByteVector> block_;
};

}  // namespace mortar
