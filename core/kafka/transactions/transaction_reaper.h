// TransactionReaper ends what no request ends: transactions that time out, decisions whose markers are missing, unused ids, and
// *orphans*. An orphan is open in a partition that no stored transaction lists, because a failover lost the join, or the offsets
// topic lost records. It runs on every leader, with or without a Kafka listener.
// Suspends: run.
#pragma once

#include "core/kafka/transactions/transaction_store.h"

namespace mortar::kafka {

class TransactionReaper {
  public:
    // All outlive it.
    TransactionReaper(const CoordinatorLog::Parts& parts, TransactionStore& store,
                      TransactionPartitions& partitions, const EpochSource& epochs)
        : parts_(parts), store_(store), partitions_(partitions), epochs_(epochs) {}

    // Until it is cancelled.
    void run(Fiber& fiber);
    // Aborts an ongoing transaction, and fences its producer.
    Stored abort(std::string_view id, const char* cause);

  private:
    Result<void> step(Fiber& fiber);
    void on_due(const std::string& id);
    void sweep(Fiber& fiber);
    // These two return false if they have to look again soon.
    bool sweep(PartitionKey key);
    bool sweep(PartitionKey key, Producer producer);

    CoordinatorLog::Parts parts_;
    TransactionStore& store_;
    TransactionPartitions& partitions_;
    const EpochSource& epochs_;
    std::uint64_t swept_load_ = 0;
    std::vector<PartitionKey> unswept_;
    MonoTime next_sweep_at_;
    MonoTime next_full_sweep_at_;
};

}  // namespace mortar::kafka
