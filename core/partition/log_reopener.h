// LogReopener gives a partition a new log: after a failure, with backoff; after a repair of a corrupt part; and after it adopted a
// peer's start. Each ends the old log, changes its files if need be, and recovers what is then on disk.
// Owns:      the fibers that retry.
// Errors:    as ReplicatedLog. A log that then cannot be opened leaves its partition UNOPENED.
// Suspends:  what takes Fiber&.
// Invariant: a log is replaced only during a turn. A partition has one turn at a time, which begins under the table's lock, and the
//            table waits for all turns before it removes or closes a partition.
#pragma once

#include <functional>
#include <set>
#include <utility>

#include "core/fiber/group.h"
#include "core/fiber/mutex.h"
#include "core/partition/log_opener.h"

namespace mortar {

inline constexpr Duration REOPEN_BACKOFF_MIN = milliseconds(100);
inline constexpr Duration REOPEN_BACKOFF_MAX = seconds(5);
// Logs that are replaced at one time, so that their syncs overlap.
inline constexpr std::size_t REOPENING_LOGS_MAX = 32;

class SegmentRewrite;

class LogReopener final : public Partition::Replacer {
  public:
    using Find = std::function<Partition*(PartitionKey)>;
    LogReopener(Env& env, LogOpener& opener, Mutex& topology, Find find)
        : env_(env),
          opener_(opener),
          topology_(topology),
          find_(std::move(find)),
          retrying_(env.scheduler) {}

    void reopen_later(PartitionKey key) override;
    // For a log that has just been opened. A single node has no election that would truncate an incomplete batch, so a fiber does it.
    void repair_tail_later(const Partition& partition);
    // While records are fetched the partition stays as it is: corrupt, and served by nobody.
    Result<void> repair(Fiber& fiber, PartitionKey key, Sequence through,
                        const FetchRecords& fetch) override;
    Result<void> adopt_start(Fiber& fiber, PartitionKey key, const LogStart& start) override;
    // With the table's lock held: until no log is being replaced.
    Result<void> wait_idle(Fiber& fiber);
    void close(Fiber& fiber) { retrying_.cancel_and_join(fiber); }

  private:
    class Turn;
    Result<Turn> take_turn(Fiber& fiber, PartitionKey key);
    Result<void> reopen(Fiber& fiber, PartitionKey key);
    Result<void> try_reopen(Fiber& fiber, PartitionKey key);
    Result<void> drop_incomplete_batch(Fiber& fiber, PartitionKey key);
    Result<void> repair_part(Fiber& fiber, PartitionKey key, Sequence through,
                             const FetchRecords& fetch);
    // These need a turn.
    Result<void> put_in_place(Fiber& fiber, Partition& partition, SegmentRewrite rewritten);
    Result<void> move_start(Fiber& fiber, Partition& partition, const LogStart& start);
    Result<void> open_again(Fiber& fiber, Partition& partition);

    Env& env_;
    LogOpener& opener_;
    Mutex& topology_;
    Find find_;
    std::set<PartitionKey> repairing_;  // a fiber writes a segment of it anew
    std::set<PartitionKey> turns_;
    Event turn_ended_;
    Group retrying_;
};

}  // namespace mortar
