// RecordFilter removes messages from a stored record. The others keep their sequences, contents and timestamps.
// Errors:   MALFORMED_PAYLOAD, those of BatchCursor; LIMIT_REACHED if the rest of a batch cannot be compressed to fit a record.
// Suspends: filter.
#pragma once

#include "core/batch/kafka_batch.h"
#include "core/log/segment.h"

namespace mortar {

// Which messages of a record stay.
struct KeptMessages {
    std::vector<bool> flags;  // for each message
    std::size_t count = 0;
    Sequence last;

    void add(Sequence sequence, bool is_kept) {
        flags.push_back(is_kept);
        if (!is_kept) return;
        ++count;
        last = sequence;
    }
    void clear() {
        flags.clear();
        count = 0;
    }
    bool is_all() const { return count == flags.size(); }
};

class RecordFilter {
  public:
    // The pool outlives it.
    explicit RecordFilter(kafka::CodecPool& codecs) : codecs_(codecs) {}

    // A Kafka batch stays one batch, and loses its producer and its transaction. The result is valid until the next call, and
    // may borrow from the record.
    Result<std::span<const Record>> filter(Yielder& yielder, const Record& record,
                                           const KeptMessages& kept);

  private:
    Result<void> filter_native(const Record& batch, const KeptMessages& kept);
    Result<void> filter_kafka(Yielder& yielder, const Record& batch, const KeptMessages& kept);
    Result<void> encode_kept(Yielder& yielder, const kafka::BatchView& view,
                             const KeptMessages& kept);

    kafka::CodecPool& codecs_;
    RecordBatch survivors_;
    ByteVector value_;
    ByteVector extensions_;
};

}  // namespace mortar
