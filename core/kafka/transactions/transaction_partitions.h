// TransactionPartitions is all that the transaction coordinator sees of the partitions. A deleted partition is skipped, and one that
// is closed or quarantined is waited for, because nobody knows what is open in it.
// Suspends: wait.
#pragma once

#include "core/kafka/store/transaction.h"
#include "core/produce/publish.h"
#include "core/read/topic_view.h"

namespace mortar::kafka {

inline Producer producer_of(const OpenTransaction& open) {
    return {static_cast<std::int64_t>(open.producer_id.value),
            static_cast<std::int16_t>(open.generation)};
}

class TransactionPartitions {
  public:
    // The partitions whose markers are not known to be readable. Once one is written, with a sequence at or after it.
    using Unmarked = std::map<PartitionKey, std::optional<Sequence>>;

    TransactionPartitions(Env& env, const TopicView& view, Publisher& publisher)
        : env_(env), view_(view), publisher_(publisher) {}

    // Null if the partition is unavailable, too.
    const OpenTransaction* find_open(PartitionKey key, std::int64_t producer_id) const;
    // Whether all batches of the ongoing transaction are known to be committed in their logs.
    bool has_durable_batches(const Transaction& transaction) const;
    // Sets the sequences of its participants.
    void note_last_batches(Transaction& transaction) const;
    // The decision must be committed. Appends the markers that are missing, and removes those that are readable from `unmarked`.
    void write_markers(const Transaction& transaction, Unmarked& unmarked);
    // For batches that belong to no transaction of the coordinator. The log may refuse the marker.
    void abort_orphan(PartitionKey key, Producer producer);
    // False, and nothing is appended, unless the partition still has exactly these batches open. The log may refuse the marker.
    bool commit_orphan(PartitionKey key, const OpenTransaction& open);
    // Until the partition may have changed, but only briefly. CANCELLED.
    Result<void> wait(Fiber& fiber, PartitionKey key) const;

  private:
    bool try_to_write_marker(const Transaction& transaction, PartitionKey key,
                             std::optional<Sequence>& marker);
    bool lacks_marker(const Transaction& transaction, PartitionKey key) const;
    void append_marker(PartitionKey key, Producer producer, bool is_commit);

    Env& env_;
    const TopicView& view_;
    Publisher& publisher_;
};

}  // namespace mortar::kafka
