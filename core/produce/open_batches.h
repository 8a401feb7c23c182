// OpenBatches holds messages that are admitted and not yet appended, at most one batch for each partition.
// Owns:      their extensions and completions. Keys and values are borrowed.
// Invariant: the messages of a batch have one producer, and consecutive producer_seq unless that is producer 0.
// Suspends:  nothing.
#pragma once

#include <vector>

#include "core/batch/native_batch.h"
#include "core/partition/partition.h"
#include "core/produce/commit_waiters.h"

namespace mortar {

// A redelivery reads a whole batch, and the segments of a size limit can be as small as 64 KiB.
inline constexpr std::size_t NATIVE_BATCH_BYTES_MAX = 16U << 10;
// Of key, value and headers. A larger message would save too little for the extra copy.
inline constexpr std::size_t BATCHED_MESSAGE_BYTES_MAX = 4U << 10;

// Whether a NATIVE_BATCH may hold it.
bool is_batchable(const PublishRequest& request);

struct OpenBatch {
    Partition* partition = nullptr;
    Sequence previous;  // the end of the log when the first message was admitted
    ProducerId producer_id;
    ProducerSeq first_seq;
    std::vector<NativeMessage> messages;
    std::vector<ByteVector> extensions;          // of the messages that have any
    std::vector<CommitWaiters::Waiter> waiters;  // one for each message
    std::size_t value_bytes = 0;

    // Whether a batchable request is its producer's next message, and fits.
    bool is_continued_by(const PublishRequest& request) const;
    // A lone message becomes a plain record. The record borrows from the writer and the messages, and has no time or leader epoch.
    Record to_record(NativeBatchWriter& writer) const;
};

class OpenBatches {
  public:
    // Empty if nothing is open there. Valid until the next call.
    OpenBatch& of(Partition& partition);
    // Returns about how many bytes the message adds to the log.
    std::size_t add(OpenBatch& batch, const PublishRequest& request, ByteVector extensions,
                    PublishCompletion&& completion);
    void clear(OpenBatch& batch);

    // In the order of their first use.
    std::span<OpenBatch> all() { return std::span(batches_).first(partitions_.size()); }
    // All must be empty.
    void forget_partitions();
    // What the messages would take as plain records, which is at least what they will take.
    std::size_t plain_bytes() const { return plain_bytes_; }

  private:
    std::vector<const Partition*> partitions_;  // of the first batches; compact, for searching
    std::vector<OpenBatch> batches_;            // the others are spares, which keep their capacity
    std::size_t plain_bytes_ = 0;
};

}  // namespace mortar
