// StepQueue appends chunks and, once they are committed, switches readers to them. Many partitions share one mutation.
// Errors:    a partition's step that fails is dropped and reported to the listener; its chunks are adopted later.
//            NO_SPACE, CANCELLED, and those of TopicView and Publisher.
// Suspends:  what takes Fiber&.
// Invariant: a step is proposed only after its chunks are committed, and only on top of the state from which it was made.
#pragma once

#include <deque>
#include <set>

#include "core/compact/compaction_parts.h"
#include "core/compact/tombstone_clocks.h"

namespace mortar {

class StepQueue {
  public:
    using OnStep = std::function<void(PartitionKey source, const Result<void>& outcome)>;

    StepQueue(CompactionParts& parts, TombstoneClocks& clocks, OnStep on_step)
        : parts_(parts), clocks_(clocks), on_step_(std::move(on_step)) {}

    // `state` is the partition's latest one, queued or committed. The chunk advances it.
    Result<void> append(Fiber& fiber, PartitionKey source, const Record& chunk,
                        PartitionCompaction& state);
    // `before` is the partition's latest state.
    void add(PartitionKey source, const PartitionCompaction& before,
             const PartitionCompaction& after);
    void add_tick(TopicId source) { ticks_.insert(source); }
    void on_backup_ended() { backup_ended_.notify_all(); }

    bool has_step(PartitionKey source) const { return steps_.contains(source); }
    bool has_step_beside(PartitionKey source) const { return steps_.size() > steps_.count(source); }
    bool is_full() const;
    bool waits_for_backup() const { return waits_for_backup_; }
    // Leaves the queue empty. CANCELLED only.
    Result<void> commit(Fiber& fiber);
    // Sizes the current step by the free space, unless that is done.
    Result<void> reserve_space(Fiber& fiber);

  private:
    struct Step {
        PartitionCompaction before;
        PartitionCompaction after;
        Sequence companion_trimmed = {};
        Result<void> outcome = {};
    };
    struct SentChunk {
        PartitionKey source;
        Sequence sequence;
        std::uint64_t bytes = 0;
        MonoTime sent_at;
        std::uint64_t produced_bytes = 0;  // until then
    };

    Result<void> wait_for_turn(Fiber& fiber, std::uint64_t bytes);
    bool is_window_full() const;
    void adjust_window(const SentChunk& committed);
    std::uint64_t produced_bytes() const;
    Result<void> wait_committed(Fiber& fiber, PartitionKey source, Sequence chunk,
                                MonoTime deadline);
    Result<void> prepare(Fiber& fiber, PartitionKey source, Step& step, MonoTime deadline);
    Result<Sequence> last_replaced_chunk(Fiber& fiber, PartitionKey source,
                                         const PartitionCompaction& state);
    Result<void> propose(Fiber& fiber);
    Result<MutationBody> make_mutation();
    Result<void> check_current(PartitionKey source, const Step& step) const;
    Result<void> pause(Fiber& fiber) const;

    CompactionParts& parts_;
    TombstoneClocks& clocks_;
    OnStep on_step_;
    std::map<PartitionKey, Step> steps_;
    std::set<TopicId> ticks_;
    std::deque<SentChunk> sent_;  // not known to be committed
    std::uint64_t sent_bytes_ = 0;
    std::uint64_t window_bytes_ = 0;  // the limit of sent_bytes_, which grows from its minimum
    std::optional<Duration> fastest_commit_;   // of a chunk in the current step
    int timed_count_ = 0;                      // of that step's chunks
    std::optional<std::uint64_t> room_bytes_;  // what the current step may still write
    bool lacks_space_ = false;
    bool waits_for_backup_ = false;
    Event backup_ended_;
};

}  // namespace mortar
