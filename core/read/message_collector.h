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
    MessageCollector(const WantedRecords& wanted, bool takes_excerpts)
        : wanted_(wanted), takes_excerpts_(takes_excerpts), next_(wanted.from) {}

    Sequence next() const { return next_; }
    bool is_empty() const { return next_ == wanted_.from; }
    bool is_full() const {
        return next_ > wanted_.through || used_bytes_ >= wanted_.bytes_max ||
               count_ >= std::min<std::uint64_t>(wanted_.count_max, ENOUGH_MESSAGES);
    }

    // Both must cover next(). False, and no change, for a batch that should be cached: one that is compressed, large, or wanted
    // only in part (a native one: in a small part).
    Result<bool> try_add(const Record& stored);
    // It stops before an oversized message, unless it takes excerpts.
    void add(const DecodedRun& run);
    // stored: what the records came from.
    Messages finish(RecordBatch stored);

  private:
    // A tiny message takes far more memory as a Record than in its batch.
    static constexpr std::size_t ENOUGH_MESSAGES = 4096;

    bool is_direct(const Record& batch) const;
    void advance_to(Sequence end) { next_ = std::min(end, wanted_.through.next()); }
    Result<void> add_native_batch(const Record& batch);
    Result<void> add_kafka_batch(const Record& batch);
    ByteSpan copy(ByteSpan bytes);

    WantedRecords wanted_;
    bool takes_excerpts_;
    Sequence next_;
    std::uint64_t used_bytes_ = 0;
    std::uint64_t count_ = 0;  // of the messages before next_
    bool borrows_ = false;
    Messages result_;
    std::shared_ptr<ByteVector> block_;
};

}  // namespace mortar
