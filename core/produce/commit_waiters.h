// CommitWaiters holds the publish requests whose records are in a log and not yet committed.
// Shape:     a partition is stalled when it has waited for QUORUM_TIMEOUT without progress. Progress is a commit in that partition
//            or, for a while, a slow commit in another, which shows that it only stands in a long queue.
// Invariant: within a partition, `sequence` and `since` both ascend.
// Suspends:  nothing.
#pragma once

#include <deque>
#include <map>
#include <vector>

#include "core/env/clock.h"
#include "core/produce/commit_window.h"
#include "core/produce/publish_request.h"

namespace mortar {

inline constexpr Duration QUORUM_TIMEOUT = milliseconds(2000);

class CommitWaiters {
  public:
    struct Waiter {
        PublishCompletion completion;
        Sequence sequence;
        MonoTime since;
        // It fails with TIMED_OUT then. With NEVER, it fails with READ_ONLY_DEGRADED after QUORUM_TIMEOUT without progress.
        MonoTime deadline = NEVER;
        std::uint32_t bytes = 0;       // 0: an earlier request appended its records
        std::uint32_t load_bytes = 0;  // set by add
    };

    // Its `since` is not before that of any earlier waiter.
    void add(PartitionKey key, Waiter&& waiter) { add(key, std::span(&waiter, 1)); }
    // Takes their completions.
    void add(PartitionKey key, std::span<Waiter> waiters);
    // Completes those up to committed.commit_seq, in order. Each receipt is `committed` with its own sequence.
    // Returns since when the first has waited, or NEVER.
    MonoTime complete(PartitionKey key, PublishReceipt committed, MonoTime now);
    void fail(PartitionKey key, const Error& error);
    void fail_all(const Error& error);
    // Returns the partitions that have become stalled, in ascending order.
    std::vector<PartitionKey> fail_overdue(MonoTime now);
    // Of those with a deadline.
    void fail_early(const Error& error);

    // Whether the window has room after so many further bytes. Stalled partitions do not count, so that they stop no others.
    bool has_room_after(std::uint64_t bytes) const { return load_bytes_ + bytes < window_.bytes(); }
    bool has_waiters(PartitionKey key) const;
    std::size_t count() const { return count_; }
    // A partition counts until forget_idle, so that a busy one is not added for each request.
    bool has_partitions() const { return !queues_.empty(); }
    void forget_idle();
    // NEVER if nobody waits.
    MonoTime oldest_since() const;

  private:
    struct Queue {
        std::deque<Waiter> waiters;
        std::uint64_t bytes = 0;
        MonoTime committed_at;
        bool is_stalled = false;
    };
    using Queues = std::map<PartitionKey, Queue>;

    Queue& queue_of(PartitionKey key);
    void insert(Queue& queue, Waiter&& waiter);
    void complete_first(Queue& queue, const Result<PublishReceipt>& outcome);
    void finish(Queue& queue, Waiter& waiter, const Result<PublishReceipt>& outcome);
    MonoTime stalls_at(const Queue& queue, const Waiter& waiter) const;
    void set_stalled(Queue& queue, bool is_stalled);
    void recycle(Queues::iterator idle);

    Queues queues_;
    std::vector<Queues::node_type>
        spares_;  // so that a quiet partition's request allocates no queue
    std::size_t count_ = 0;
    std::uint64_t load_bytes_ = 0;  // of the partitions that are not stalled
    std::uint64_t load_at_last_append_ = 0;
    CommitWindow window_;
    MonoTime slow_commit_at_;
};

}  // namespace mortar
