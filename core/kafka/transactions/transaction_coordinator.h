// TransactionCoordinator serves transactional producers for one term of a leader (docs/transactions.md).
// Shape:     a request first calls open, and then one other function before it suspends.
// Errors:    as Kafka codes. An unknown outcome gets one that clients retry.
// Suspends:  what takes Fiber&. The end of the term ends every wait.
// Durable:   a change that returned NONE, except for admit: its join is durable only when that ticket says OK.
// Invariant: a commit is decided only after its joins and batches are committed. A marker is appended only after its decision is
//            committed. The response and the id's next transaction come only after all markers are readable.
#pragma once

#include "core/kafka/transactions/transaction_reaper.h"

namespace mortar::kafka {

class TransactionCoordinator {
  public:
    struct Outcome {
        Code code = Code::NONE;
        Producer producer = {};  // to go on with
    };
    struct Admitted {
        Code code = Code::NONE;
        std::optional<Stored> join = {};  // the batch may not be acknowledged before it
    };
    // Older clients add a partition or a group by a request of its own. With KIP-890, using it is enough.
    enum class Joining : std::uint8_t { EXPLICIT, IMPLICIT };
    enum class Step : std::uint8_t { JOIN, OFFSETS, END };

    TransactionCoordinator(const CoordinatorLog::Parts& parts, Coordinator& groups,
                           const TransactionOptions& options,
                           std::function<std::int64_t()> new_producer_id);
    // A fiber that ends when cancelled.
    void start(Group& fibers);

    Code open(Fiber& fiber, CoordinatorLog::Use use) { return store_.open(fiber, use); }
    // Also waits until the id's state is committed, and it is not ending. CONCURRENT_TRANSACTIONS if that takes too long.
    Code open(Fiber& fiber, std::string_view id);
    const TransactionStore& store() const { return store_; }
    const TransactionOptions& options() const { return options_; }

    // Needs no open. It aborts what an earlier epoch of the producer has left open in the partition.
    Admitted admit(const ProducerClaim& claim, PartitionKey key, Joining joining);
    // For a batch that was refused for good.
    void note_refused_batch(std::string_view id);
    bool has_refused_batch(std::string_view id) const;
    // Whether no offsets have followed the last AddOffsetsToTxn of its open transaction.
    bool awaits_offsets(std::string_view id) const;
    // False if the producer may have used a later connection, so that a request on this one may be from an earlier transaction.
    // Offsets go to the group's coordinator, for which a client may keep another connection.
    bool note_connection(const ProducerClaim& claim, MonoTime connected_at, Step step);

    // token_id: of the caller's named token, or 0.
    Outcome init(Fiber& fiber, const ProducerClaim& claim, std::int32_t timeout_ms,
                 std::uint64_t token_id);
    Code add(Fiber& fiber, const ProducerClaim& claim, Participants added);
    Code add_offsets(Fiber& fiber, const ProducerClaim& claim, const MemberClaim& member,
                     Offsets offsets, Joining joining);
    Outcome end(Fiber& fiber, const ProducerClaim& claim, Transaction::Ending ending);
    // For an operator. It aborts the whole transaction that is open in this partition, so that none is ever torn.
    Code abort_at(Fiber& fiber, PartitionKey key, Producer producer);

  private:
    bool is_ongoing(std::string_view id) const;
    Code check_producer(const ProducerClaim& claim) const;
    Code join(std::string_view id, PartitionKey key, Joining joining);
    Code wait_for_partition(Fiber& fiber, PartitionKey key, MonoTime deadline);
    // Stores an init or a decision, and waits for its markers.
    Outcome carry_out(Fiber& fiber, std::string_view id, Transaction next);

    Env& env_;
    MonoTime started_at_ = env_.clock.now();
    Coordinator& groups_;
    TransactionOptions options_;
    EpochSource epochs_;
    TransactionPartitions partitions_;
    TransactionStore store_;
    TransactionReaper reaper_;
};

}  // namespace mortar::kafka
