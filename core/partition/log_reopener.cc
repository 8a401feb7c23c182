#include "core/partition/log_reopener.h"

#include <algorithm>
#include <string>

#include "core/fiber/deadline.h"
#include "core/log/cut_id.h"
#include "core/log/journal.h"
#include "core/log/segment_rewrite.h"
#include "core/log/whole_file.h"
#include "core/partition/window_file.h"

namespace mortar {
namespace {

// A log's directory and those above it are synced before its first file is written.
bool has_durable_directory(const Partition& partition) {
    return !partition.is_closed() && !partition.is_quarantined() &&
           partition.shared_log()->known_synced().end.last > Sequence(0);
}

// Syncs only the directories that no partition of the topic proves to be durable.
Result<void> create_log_directory(Fiber& fiber, Disk& disk, const Partition& partition,
                                  const LogReopener::Find& find) {
    if (has_durable_directory(partition)) return {};
    const std::string path = partition_folder(partition.key());
    if (partition.is_quarantined())
        return make_folders_durably(fiber, disk, path);  // they may be lost
    for (PartitionKey key{partition.key().topic_id, {}}; const Partition* other = find(key);
         key.partition = key.partition.next()) {
        if (!has_durable_directory(*other)) continue;
        MORTAR_TRY(disk.make_folders(fiber, path));
        return disk.sync_folder(fiber, path.substr(0, path.rfind('/')));
    }
    return make_folders_durably(fiber, disk, path);
}

// A full or failing disk stops all logs, and they open again soon after it has recovered.
bool is_fault_of_one_log(Fiber& fiber, Disk& disk, const Result<void>& opened) {
    return (opened.is(ErrorCode::IO_ERROR) || opened.is(ErrorCode::PERMISSION_DENIED)) &&
           disk.list(fiber, "topics").ok() && disk.sync_folder(fiber, "topics").ok() &&
           read_file_start(fiber, disk, "replica/state", 1).ok();
}

// A rewrite that stops before the end of the old file drops the rest, which no peer may have. The limit may have been lowered.
std::uint64_t rewrite_bytes_max(const PartitionLog& log, std::uint64_t segment_max_bytes,
                                const DamagedPart& part) {
    for (const SegmentExtent& segment : log.extents()) {
        if (segment.last >= part.first) return std::max(segment_max_bytes, segment.size_bytes);
    }
    return segment_max_bytes;
}

bool has_gap(ByteSpan records) {
    for (Result<Record> record = parse_unverified_record(records); record.ok();
         record = parse_unverified_record(records)) {
        if (record->kind == RecordKind::GAP) return true;
        records = records.subspan(record_bytes(*record));
    }
    return false;
}

// A gap may stand in for records that were given up. The saved windows would still know their transactions.
Result<void> remove_saved_windows(Fiber& fiber, Disk& disk, const std::string& directory) {
    const Result<void> removed =
        disk.remove(fiber, join_path(directory, std::string(WINDOW_FILE_NAME)));
    if (removed.is(ErrorCode::NOT_FOUND)) return {};
    MORTAR_TRY(removed);
    return disk.sync_folder(fiber, directory);
}

}  // namespace

class LogReopener::Turn {
  public:
    Turn(LogReopener& owner, PartitionKey key) : owner_(&owner), key_(key) {
        owner.turns_.insert(key);
    }
    Turn(Turn&& other) noexcept : owner_(std::exchange(other.owner_, nullptr)), key_(other.key_) {}
    Turn& operator=(Turn&&) = delete;
    ~Turn() {
        if (owner_ == nullptr) return;
        owner_->turns_.erase(key_);
        owner_->turn_ended_.notify_all();
    }

  private:
    LogReopener* owner_;
    PartitionKey key_;
};

Result<LogReopener::Turn> LogReopener::take_turn(Fiber& fiber, PartitionKey key) {
    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    while (turns_.size() >= REOPENING_LOGS_MAX || turns_.contains(key))
        MORTAR_TRY(turn_ended_.wait(fiber));
    MORTAR_SOMETIMES(!turns_.empty(), "partition: several logs are replaced at once");
    return Turn(*this, key);
}

Result<void> LogReopener::wait_idle(Fiber& fiber) {
    MORTAR_ASSERT(topology_.is_locked());
    while (!turns_.empty())
        MORTAR_TRY(turn_ended_.wait(fiber));
    return {};
}

void LogReopener::reopen_later(PartitionKey key) {
    retrying_.spawn("produce.reopen", [this, key](Fiber& fiber) {
        const Result<void> reopened = reopen(fiber, key);
        MORTAR_ASSERT(reopened.ok() || reopened.is(ErrorCode::CANCELLED));
    });
}

// What is on disk is read again: a failed sync is never retried as if nothing had happened (design 3).
Result<void> LogReopener::reopen(Fiber& fiber, PartitionKey key) {
    Duration backoff = REOPEN_BACKOFF_MIN;
    while (true) {
        MORTAR_TRY(env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, backoff)));
        Result<void> reopened = try_reopen(fiber, key);
        if (reopened.ok() || reopened.is(ErrorCode::CANCELLED)) return reopened;
        env_.log.warn("partition_reopen_failed",
                      {{"partition", log_name(key)}, {"reason", reopened.error().to_string()}});
        if (backoff == REOPEN_BACKOFF_MAX && opener_.options().is_replicated) {
            const bool is_unopenable = is_fault_of_one_log(fiber, env_.disk, reopened);
            if (Partition* partition = find_(key); partition != nullptr && partition->is_closed())
                partition->set_unopenable(is_unopenable);
        }
        backoff = std::min(backoff * 2, REOPEN_BACKOFF_MAX);
    }
}

Result<void> LogReopener::try_reopen(Fiber& fiber, PartitionKey key) {
    const Turn turn = MORTAR_TRY(take_turn(fiber, key));
    Partition* partition = find_(key);
    // The one that failed may be gone, and another topic may have its id.
    if (partition == nullptr || !partition->awaits_reopening()) return {};
    MORTAR_ASSERT(partition->is_closed());
    if (!partition->has_log_ended()) {
        // Ends its fibers; that it cannot flush is known.
        Result<void> closed = partition->close_log(fiber);
        if (closed.is(ErrorCode::CANCELLED)) return closed;
        partition->end_log();
    }
    if (partition->state() == Partition::State::UNOPENED) {
        // A repair may have failed between its rename and this sync.
        Result<void> synced = env_.disk.sync_folder(fiber, partition_folder(key));
        if (!synced.ok() && !synced.is(ErrorCode::NOT_FOUND)) return synced;
    }
    partition->take_log(MORTAR_TRY(opener_.open(fiber, key, partition->known_synced())));
    MORTAR_SOMETIMES(!partition->is_quarantined(), "partition: log opened again after a failure");
    repair_tail_later(*partition);
    return {};
}

void LogReopener::repair_tail_later(const Partition& partition) {
    if (opener_.options().is_replicated || !partition.incomplete_batch()) return;
    retrying_.spawn("partition.truncate", [this, key = partition.key()](Fiber& fiber) {
        for (Duration backoff = REOPEN_BACKOFF_MIN;;
             backoff = std::min(backoff * 2, REOPEN_BACKOFF_MAX)) {
            const Result<void> dropped = drop_incomplete_batch(fiber, key);
            if (dropped.ok() ||
                !env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, backoff)).ok())
                return;
            env_.log.warn("incomplete_batch_not_truncated",
                          {{"log", log_name(key)}, {"reason", dropped.error().to_string()}});
        }
    });
}

Result<void> LogReopener::drop_incomplete_batch(Fiber& fiber, PartitionKey key) {
    const Turn turn = MORTAR_TRY(take_turn(fiber, key));
    Partition* partition = find_(key);
    // A failed log comes here again once it is open, and a corrupt one is not served.
    if (partition == nullptr || partition->is_closed() || partition->is_quarantined()) return {};
    return partition->drop_incomplete_batch(fiber);
}

Result<void> LogReopener::repair(Fiber& fiber, PartitionKey key, Sequence through,
                                 const FetchRecords& fetch) {
    if (!repairing_.insert(key).second)
        return make_error(ErrorCode::LOG_CLOSED, log_name(key) + " is being repaired");
    Result<void> done = repair_part(fiber, key, through, fetch);
    repairing_.erase(key);
    return done;
}

Result<void> LogReopener::repair_part(Fiber& fiber, PartitionKey key, Sequence through,
                                      const FetchRecords& fetch) {
    Partition* partition = find_(key);
    if (partition == nullptr || partition->is_closed()) return changed_meanwhile(key);
    const std::shared_ptr<PartitionLog> log = partition->shared_log();
    const std::optional<DamagedPart> part = log->damaged_part();
    if (!part || through < part->first || through > part->last) return changed_meanwhile(key);
    SegmentRewrite rewritten =
        MORTAR_TRY(SegmentRewrite::begin(fiber, env_, partition_folder(key), *part, log->cut_id()));
    rewritten.keep_truncation_points(log->truncation_points());
    const std::uint64_t bytes_max =
        rewrite_bytes_max(*log, opener_.options().segment_max_bytes, *part);
    bool has_gaps = false;
    while (rewritten.last() < through && !rewritten.end_if_full(bytes_max)) {
        const ByteVector records = MORTAR_TRY(fetch(fiber, rewritten.last().next(), through));
        MORTAR_TRY(rewritten.add(fiber, records));
        has_gaps = has_gaps || has_gap(records);
    }
    if (!part->is_at_end && rewritten.last() > part->last) {
        return make_error(
            ErrorCode::DIVERGENT_COMMITTED,
            join_path(partition_folder(key), segment_file_name(part->last.next())) +
                " begins inside a batch of the peer, so it is misnamed or from an old "
                "copy: stop this node, move the file away and start it again");
    }
    // A corrupt log may claim only the first sequence of its last record.
    if (rewritten.last() > through && !(part->is_at_end && through == part->last))
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "more records than asked for");
    MORTAR_TRY(rewritten.sync(fiber));
    if (has_gaps) MORTAR_TRY(remove_saved_windows(fiber, env_.disk, partition_folder(key)));

    const Turn turn = MORTAR_TRY(take_turn(fiber, key));
    partition = find_(key);
    if (partition == nullptr || partition->shared_log() != log || partition->is_closed() ||
        log->damaged_part() != part)
        return changed_meanwhile(key);
    return put_in_place(fiber, *partition, std::move(rewritten));
}

Result<void> LogReopener::put_in_place(Fiber& fiber, Partition& partition,
                                       SegmentRewrite rewritten) {
    // It stays corrupt while what it still had to write ends, so nothing is appended or served.
    MORTAR_ASSERT(partition.faulty_from().has_value() && repairing_.contains(partition.key()));
    Result<void> closed = partition.close_log(fiber);
    partition.end_log();
    if (!closed.ok()) return closed;  // it failed, and is opened again for that
    if (rewritten.ends_earlier()) partition.forget_synced_after(rewritten.end());
    if (rewritten.ends_earlier() && opener_.is_journaled())
        rewritten.set_cut_id(next_cut_id(partition.shared_log()->cut_id(),
                                         opener_.options().journal->draw_cut_id()));
    Result<void> placed = rewritten.put_in_place(fiber);
    // Recovery cannot tell that a segment was replaced under its old name, and would trust a rename that is not durable.
    if (!placed.ok() && !env_.disk.sync_folder(fiber, partition_folder(partition.key())).ok()) {
        MORTAR_SOMETIMES(true, "partition: stays closed until its repair is durable");
        partition.leave_closed(opener_.placeholder(partition.key(), placed.error()));
        return placed;
    }
    MORTAR_TRY(open_again(fiber, partition));
    MORTAR_SOMETIMES(placed.ok() && !partition.is_quarantined(), "partition: repaired");
    return placed;
}

Result<void> LogReopener::adopt_start(Fiber& fiber, PartitionKey key, const LogStart& start) {
    MORTAR_ASSERT(opener_.is_journaled());
    const Turn turn = MORTAR_TRY(take_turn(fiber, key));
    Partition* partition = find_(key);
    if (partition == nullptr || partition->is_closed()) return changed_meanwhile(key);
    // A corrupt log loses the segment that holds the start. What it claims must outlive that.
    if (partition->faulty_from()) {
        Journal& journal = *opener_.options().journal;
        MORTAR_TRY(
            journal.save_progress(fiber, key, journal.table().at(key).progress.durable.last));
    }
    if (partition->is_closed() || start.trimmed.last <= partition->trimmed().last ||
        (!partition->faulty_from() && partition->end().last >= start.trimmed.last))
        return changed_meanwhile(key);
    return move_start(fiber, *partition, start);
}

Result<void> LogReopener::move_start(Fiber& fiber, Partition& partition, const LogStart& start) {
    // T4: the start only moves forward, and an intact log loses no record that follows it.
    MORTAR_ASSERT(start.trimmed.last > partition.trimmed().last);
    MORTAR_ASSERT(partition.faulty_from() || partition.end().last < start.trimmed.last);
    // All of its records are about to go, and the journal keeps them until then.
    if (!partition.faulty_from()) partition.log().skip_write_back();
    Result<void> written = partition.close_log(fiber);
    partition.end_log();
    if (partition.is_closed()) return written;  // it is opened again for that
    const std::string directory = partition_folder(partition.key());
    if (written.ok()) written = create_log_directory(fiber, env_.disk, partition, find_);
    if (written.ok()) written = write_log_start(fiber, env_.disk, directory, start);
    if (written.ok() && !partition.is_quarantined()) {
        // This tells recovery that the start is durable, and saves it another sync.
        LogProgress& progress = opener_.options().journal->table().at(partition.key()).progress;
        progress.stored = progress.durable = start.trimmed;
    }
    MORTAR_TRY(open_again(fiber, partition));
    return written;
}

Result<void> LogReopener::open_again(Fiber& fiber, Partition& partition) {
    MORTAR_ASSERT(partition.has_log_ended());
    Result<OpenedLog> opened = opener_.open(fiber, partition.key(), partition.known_synced());
    if (!opened.ok()) {
        partition.leave_closed(opener_.placeholder(partition.key(), opened.error()));
        return std::move(opened).error();
    }
    partition.take_log(std::move(opened).value());
    return {};
}

}  // namespace mortar
