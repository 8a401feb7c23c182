// CommitWaiters holds the publish requests whose records are in a log and not yet committed.
// Invariant: within a partition, sequences and deadlines both ascend, so the first request is the next to end either way.
// Suspends:  nothing.
#pragma once

#include <deque>
#include <map>
#include <vector>

#include "core/env/clock.h"
#include "core/produce/publish_request.h"

namespace mortar {

class CommitWaiters {
  public:
    struct Waiter {
        PublishCompletion completion;
        Sequence sequence;
        MonoTime deadline;
        bool is_duplicate = false;
    };

    // Its deadline is not before that of any earlier waiter.
    void add(PartitionKey key, Waiter&& waiter);
    // Completes those up to committed.commit_seq, in order. Each receipt is `committed` with its own sequence.
    // Returns the deadline of the first, or NEVER.
    MonoTime complete(PartitionKey key, PublishReceipt committed);
    void fail(PartitionKey key, const Error& error);
    void fail_all(const Error& error);
    // Ascending.
    std::vector<PartitionKey> overdue_partitions(MonoTime now) const;
    void fail_overdue(PartitionKey key, MonoTime now, const Error& error);

    std::size_t count() const { return count_; }
    // A partition counts until forget_idle, so that a busy one is not added for each request.
    bool has_partitions() const { return !queues_.empty(); }
    void forget_idle();
    // NEVER if nobody waits.
    MonoTime next_deadline() const;

  private:
    using Queue = std::deque<Waiter>;
    using Queues = std::map<PartitionKey, Queue>;

    Queue& queue_of(PartitionKey key);
    void complete_first(Queue& queue, const Result<PublishReceipt>& outcome);
    void recycle(Queues::iterator idle);

    Queues queues_;
    std::vector<Queues::node_type>
        spares_;  // so that a quiet partition's request allocates no queue
    std::size_t count_ = 0;
};

}  // namespace mortar
