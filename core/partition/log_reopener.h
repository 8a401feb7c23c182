// LogReopener gives a partition a new log: after a failure, with backoff; after a repair of a corrupt part; and after it adopted a
// peer's start. Each ends the old log, changes its files if need be, and recovers what is then on disk.
// Owns:      the fibers that retry.
// Errors:    as ReplicatedLog. A log that then cannot be opened leaves its partition UNOPENED.
// Suspends:  what takes Fiber&.
// Invariant: a log is replaced only while the table's lock is held, so its partition is not removed meanwhile.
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
    void close(Fiber& fiber) { retrying_.cancel_and_join(fiber); }

  private:
    Result<void> reopen(Fiber& fiber, PartitionKey key);
    Result<void> try_reopen(Fiber& fiber, PartitionKey key);
    Result<void> drop_incomplete_batch(Fiber& fiber, PartitionKey key);
    Result<void> repair_part(Fiber& fiber, PartitionKey key, Sequence through,
                             const FetchRecords& fetch);
    // These need the lock.
    Result<void> put_in_place(Fiber& fiber, Partition& partition, SegmentRewrite rewritten);
    Result<void> move_start(Fiber& fiber, Partition& partition, const LogStart& start);
    Result<void> open_again(Fiber& fiber, Partition& partition);

    Env& env_;
    LogOpener& opener_;
    Mutex& topology_;
    Find find_;
    std::set<PartitionKey> repairing_;  // a fiber writes a segment of it anew
    Group retrying_;
};

}  // namespace mortar
