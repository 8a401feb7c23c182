// The Compactor compacts all partitions of compacted topics, one at a time, for one term of a leader (docs/compaction.md).
// Shape:    a round visits each partition. It adopts chunks that the catalog does not know yet, or runs one pass if that is due.
//           A long pass is interrupted by rounds over the small partitions, whose own passes are not interrupted.
//           A partition that fails is tried again later, and delays no other. Without a compacted topic it has no fiber.
// Suspends: nothing that is public.
#pragma once

#include "core/compact/compaction_pass.h"
#include "core/compact/pass_schedule.h"
#include "core/fiber/group.h"

namespace mortar {

class Compactor final : public CompactionStatus {
  public:
    // The group outlives it, and is joined before it is destroyed.
    Compactor(CompactionParts parts, Group& fibers);

    void start();
    // It appends nothing afterwards.
    void stop();
    void on_applied(const Mutation& mutation);

    PartitionCompactionStatus status_of(PartitionKey key) const override;
    CompactionStats stats() const override;

  private:
    struct History {
        Sequence reached_limit;   // of the last pass; the rest up to it is part of a record
        MonoTime rested_at;       // until then, only a large backlog or a deadline starts a pass
        bool is_growing = false;  // the last pass added most of its backlog to the live data
        std::optional<std::uint64_t> arrived_bytes;  // at the last take_debt
        Duration pass_time;                          // of the last pass
        Sequence oldest;  // the first record of the backlog, when it was dated
        MonoTime oldest_at = NEVER;
        std::uint64_t counted_pass = 0;  // the last one that this leader ran from start to end
        RecordTally tombstones;          // that it kept
    };
    struct Failure {
        int count = 0;  // in a row
        MonoTime retry_at;
        std::string reason;
    };

    void watch(const Topic* topic);
    void run(Fiber& fiber);
    // Returns how many partitions it has visited.
    Result<std::size_t> run_round(Fiber& fiber);
    Duration pause_after(std::size_t visited_count) const;
    Result<void> interrupt_pass(Fiber& fiber);
    bool may_visit(PartitionKey key) const;
    Result<std::size_t> visit_topic(Fiber& fiber, TopicId topic_id, bool ticks);
    Result<void> visit(Fiber& fiber, PartitionKey key);
    Result<void> adopt_chunks(Fiber& fiber, PartitionKey key, const PartitionCompaction& before);
    Result<void> date_backlog(Fiber& fiber, PartitionKey key);
    CompactionBacklog dated_backlog(const Topic& topic, const Partition& partition) const;
    std::optional<PassPlan> plan_pass(const Topic& topic, const Partition& partition);
    Result<void> run_pass(Fiber& fiber, const PassPlan& plan);
    void on_outcome(PartitionKey key, const Result<void>& outcome);
    void forget(TopicId topic_id);
    std::uint64_t take_debt();
    std::set<TopicId> find_topics_behind() const;

    CompactionParts parts_;
    Group& fibers_;
    TombstoneClocks clocks_;
    StepQueue steps_;
    CompactionPace pace_;
    kafka::CodecPool codecs_;
    std::optional<FiberId> fiber_id_;
    bool is_active_ = false;
    Hash128 secret_ = {};
    std::map<TopicId, CompactionSettings> topics_;
    std::map<PartitionKey, History> histories_;
    std::map<PartitionKey, Failure> failures_;
    std::optional<PartitionKey> running_;
    std::optional<PartitionKey> interrupted_;
    MonoTime interrupt_at_;
    bool is_behind_ = false;   // a pass of this round stopped short of its limit
    bool was_behind_ = false;  // in the round before
    MonoTime started_at_;
    MonoTime next_tick_at_;
};

}  // namespace mortar
