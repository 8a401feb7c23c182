// PartitionTable: opens, reopens, repairs and removes the partitions of a node.
#include <algorithm>
#include <string>
#include <utility>

#include "core/base/work.h"
#include "core/env/raise_alarm.h"
#include "core/fiber/concurrently.h"
#include "core/fiber/deadline.h"
#include "core/log/journal.h"
#include "core/log/tail_cache.h"
#include "core/partition/partition.h"
#include "core/partition/window_file.h"

namespace mortar {
namespace {

constexpr std::size_t OPENING_FIBERS = 16;

// Stands for a log that could not be opened: nothing comes out of it, nothing goes in.
class UnopenedLog final : public PartitionLog {
  public:
    UnopenedLog(Env& env, std::string folder, Error error)
        : env_(env), folder_(std::move(folder)), failure_(std::move(error)) {}

    Result<Sequence> append(const Record&) override { return closed_error(); }
    Result<void> append_bytes(ByteSpan, const std::function<void(const Record&)>&) override {
        return closed_error();
    }
    Sequence last_sequence() const override { return {}; }
    LogEnd end() const override { return {}; }
    Sequence flushed_sequence() const override { return {}; }
    std::uint64_t unflushed_bytes() const override { return 0; }
    void set_on_flushed(std::function<void()>) override {}
    void set_before_checkpoint(std::function<Result<void>(Fiber&, Sequence)>) override {}
    const std::optional<Error>& failure() const override { return failure_; }
    std::optional<Sequence> faulty_from() const override { return std::nullopt; }
    Result<RecordBatch> read(Fiber&, Sequence, Sequence, std::uint64_t) override {
        return closed_error();
    }
    Result<RecordBytes> read_bytes(Fiber&, Sequence, Sequence, std::uint64_t) override {
        return closed_error();
    }
    Result<LeaderEpoch> epoch_at(Fiber&, Sequence) override { return closed_error(); }
    LogStats stats() const override { return {}; }
    Result<void> cut(Fiber&, Sequence) override { return closed_error(); }
    Result<void> make_durable(Fiber&) override { return closed_error(); }
    Result<void> close(Fiber&) override { return {}; }
    Result<void> remove_files(Fiber& fiber) override {
        return remove_log_files(fiber, env_, folder_);
    }

  private:
    Error closed_error() const {
        return make_error(ErrorCode::LOG_CLOSED, folder_ + ": " + failure_->to_string());
    }

    Env& env_;
    std::string folder_;
    std::optional<Error> failure_;
};

}  // namespace

PartitionTable::PartitionTable(Env& env, LogOptions options)
    : env_(env),
      log_options_(std::move(options)),
      tails_(std::make_shared<TailBudget>(log_options_.shared.tail_bytes_max)),
      reopening_(env.scheduler) {}

PartitionTable::PartitionTable(Env& env, OpenLog open_log)
    : env_(env), open_log_(std::move(open_log)), reopening_(env.scheduler) {}

Result<std::unique_ptr<PartitionLog>> PartitionTable::open_log(Fiber& fiber, PartitionKey key,
                                                               const KnownSynced& known) {
    const std::string folder = partition_folder(key);
    if (open_log_) return open_log_(fiber, folder, log_name(key));
    LogOptions options = log_options_;
    options.before_repair = [this, key](Fiber& at) {
        return before_repair_ ? before_repair_(at, key) : Result<void>();
    };
    options.known_synced = known;
    options.key = key;
    return PartitionLog::open(fiber, env_, folder, log_name(key), std::move(options), tails_);
}

PartitionTable::~PartitionTable() = default;

Result<void> PartitionTable::open_topic(Fiber& fiber, const Topic& topic) {
    return open(fiber, {topic.topic_id, {}}, topic.partition_count, OnDiskError::FAIL);
}

Result<void> PartitionTable::recover_topic(Fiber& fiber, const Topic& topic) {
    return open(fiber, {topic.topic_id, {}}, topic.partition_count, OnDiskError::LEAVE_CLOSED);
}

Result<void> PartitionTable::recover_topics(Fiber& fiber, const std::vector<Topic>& topics) {
    const std::size_t fiber_count = disk_fibers_for(topics.size());
    if (fiber_count == 1) {
        for (const Topic& topic : topics)
            MORTAR_TRY(recover_topic(fiber, topic));
        return {};
    }
    MORTAR_SOMETIMES(true, "partition: many topics are recovered at once");
    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    const auto recover = [&](Fiber& own, std::size_t i) -> Result<void> {
        const PartitionKey first{topics[i].topic_id, {}};
        insert(first, MORTAR_TRY(open_partitions(
                          own, first, topics[i].partition_count, OnDiskError::LEAVE_CLOSED,
                          std::max<std::size_t>(OPENING_FIBERS / fiber_count, 1))));
        return {};
    };
    return run_concurrently(fiber, env_.scheduler, "partition.recover", topics.size(), fiber_count,
                            recover);
}

Result<void> PartitionTable::open_ledger(Fiber& fiber, PartitionKey key) {
    return open(fiber, key, 1, OnDiskError::FAIL);
}

Result<void> PartitionTable::recover_ledger(Fiber& fiber, PartitionKey key) {
    return open(fiber, key, 1, OnDiskError::LEAVE_CLOSED);
}

Result<void> PartitionTable::open(Fiber& fiber, PartitionKey first, std::uint16_t count,
                                  OnDiskError on_disk_error) {
    std::optional<Mutex::Guard> guard(MORTAR_TRY(topology_.lock(fiber)));
    // Another topic had its number: its creation was cut away with the metadata's tail. Its files go first.
    while (retired_.contains(first)) {
        guard.reset();
        MORTAR_TRY(remove(fiber, first));
        guard.emplace(MORTAR_TRY(topology_.lock(fiber)));
    }
    if (sets_.contains(first)) return {};
    opening_ = first;
    opening_is_retired_ = false;
    Result<PartitionSet> opened =
        open_partitions(fiber, first, count, on_disk_error, OPENING_FIBERS);
    opening_.reset();
    if (!opened.ok()) return std::move(opened).error();
    MORTAR_SOMETIMES(opening_is_retired_, "partition: topic deleted while it was opened");
    insert(first, std::move(opened).value());
    if (opening_is_retired_) retire(first);
    return {};
}

void PartitionTable::insert(PartitionKey first, PartitionSet opened) {
    const auto [at, is_new] = sets_.emplace(first, std::move(opened));
    MORTAR_ASSERT(is_new);
    for (const std::unique_ptr<Partition>& partition : at->second.partitions) {
        if (replication_ != nullptr) replication_->on_opened(*partition);
        // A failure before attach was reported to nobody.
        if (partition->is_closed() && !partition->reopening_) on_flushed(*partition);
    }
}

Result<PartitionTable::PartitionSet> PartitionTable::open_partitions(Fiber& fiber,
                                                                     PartitionKey first,
                                                                     std::uint16_t count,
                                                                     OnDiskError on_disk_error,
                                                                     std::size_t fiber_count) {
    PartitionSet opened;
    opened.partitions.resize(count);
    const auto open_one = [&](Fiber& own, std::size_t i) -> Result<void> {
        const PartitionKey key{first.topic_id, first.partition.plus(static_cast<std::uint16_t>(i))};
        std::unique_ptr<Partition>& partition = opened.partitions[i];
        Result<Opened> parts = open_log_and_windows(own, key, {});
        if (parts.is(ErrorCode::IO_ERROR) && on_disk_error == OnDiskError::LEAVE_CLOSED) {
            partition = make_closed(key, parts.error());
            ++opened_count_;
            return {};
        }
        if (!parts.ok()) return std::move(parts).error();
        partition = std::make_unique<Partition>(*this, key, std::move(parts->log),
                                                std::move(parts->windows));
        partition->raise_commit_floor(parts->known_committed);
        attach(*partition);
        ++opened_count_;
        return {};
    };
    const Result<void> all = run_concurrently(fiber, env_.scheduler, "partition.open", count,
                                              is_journaled() ? fiber_count : 1, open_one);
    if (all.ok()) return opened;
    // All or none: what was opened has fibers that must end first.
    std::erase(opened.partitions, nullptr);
    for (const std::unique_ptr<Partition>& partition : opened.partitions) {
        Result<void> closed = close_log(fiber, *partition);
        if (!closed.ok())
            env_.log.warn("partition_close_failed", {{"reason", closed.error().to_string()}});
    }
    opened_count_ -= opened.partitions.size();
    return all.error();
}

void PartitionTable::report_unopened(PartitionKey key, const Error& error) {
    env_.log.error("partition_not_opened", {{"partition", log_name(key)},
                                            {"reason", error.to_string()},
                                            {"advice", "check the disk; it is tried again"}});
}

std::unique_ptr<Partition> PartitionTable::make_closed(PartitionKey key, const Error& error) {
    report_unopened(key, error);
    auto log = std::make_shared<UnopenedLog>(env_, partition_folder(key), error);
    auto partition = std::make_unique<Partition>(*this, key, std::move(log), ProducerWindows());
    partition->is_end_known_ = false;
    partition->log_ended_ = true;
    start_reopening(*partition);
    return partition;
}

void PartitionTable::retire(PartitionKey first) {
    if (opening_ == first) opening_is_retired_ = true;
    auto found = sets_.extract(first);
    if (found.empty()) return;
    const PartitionSet& retired = retired_.insert(std::move(found)).position->second;
    for (const std::unique_ptr<Partition>& partition : retired.partitions) {
        if (observer_ != nullptr) observer_->on_removed(*partition);
        if (replication_ != nullptr) replication_->on_retired(partition->key_);
        partition->committed().notify_all();
        --opened_count_;
    }
}

Result<void> PartitionTable::remove(Fiber& fiber, PartitionKey first) {
    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    const auto found = retired_.find(first);
    // Also for what was deleted before it was opened: a restart would open it.
    if (before_removal_) MORTAR_TRY(before_removal_(fiber));
    if (found == retired_.end()) {
        if (!sets_.contains(first)) forget_in_journal(first);
        return {};
    }
    const PartitionSet removed = std::move(found->second);
    retired_.erase(found);
    Result<void> first_failure;
    for (const std::unique_ptr<Partition>& partition : removed.partitions) {
        // A log that cannot be flushed any more is deleted all the same.
        partition->log().skip_write_back();
        Result<void> closed = partition->log_ended_ ? Result<void>() : close_log(fiber, *partition);
        if (closed.is(ErrorCode::CANCELLED)) return closed;
        while (partition->hurry_count_ > 0) {  // who still cuts it holds on to the partition
            const auto waited = partition->hurry_ended_.wait(fiber, NEVER, CancelMode::DEFERRED);
            MORTAR_ASSERT(waited.ok());
        }
        unflushed_bytes_ -= std::exchange(partition->counted_unflushed_bytes_, 0);
        Result<void> gone = partition->log().remove_files(fiber);
        if (!gone.ok() && first_failure.ok()) first_failure = std::move(gone);
    }
    forget_in_journal(first);
    if (!first_failure.ok() || first.topic_id == LEDGER_TOPIC) return first_failure;
    // Absent when nothing was ever appended; not empty when it holds files that are not ours.
    Result<void> gone = env_.disk.remove(fiber, "topics/" + std::to_string(first.topic_id.value));
    return gone.is(ErrorCode::NOT_FOUND) ? Result<void>() : gone;
}

bool PartitionTable::is_journaled() const {
    return log_options_.journal != nullptr && log_options_.journal->is_enabled();
}

void PartitionTable::forget_in_journal(PartitionKey first) {
    if (log_options_.journal == nullptr) return;
    log_options_.journal->table().forget_if(
        [first](PartitionKey key) { return set_of(key) == first; });
}

Partition* PartitionTable::find(PartitionKey key) {
    const PartitionKey first = set_of(key);
    const auto found = sets_.find(first);
    if (found == sets_.end()) return nullptr;
    const auto& partitions = found->second.partitions;
    const std::size_t index = std::size_t{key.partition.value} - first.partition.value;
    return index < partitions.size() ? partitions[index].get() : nullptr;
}

std::vector<PartitionKey> PartitionTable::keys() const {
    std::vector<PartitionKey> keys;
    for (const auto& [first, set] : sets_) {
        for (const std::unique_ptr<Partition>& partition : set.partitions)
            keys.push_back(partition->key_);
    }
    count_work(&WorkCounts::entries, keys.size());
    return keys;
}

std::uint16_t PartitionTable::partition_count(TopicId topic_id) const {
    const auto found = sets_.find({topic_id, {}});
    if (found == sets_.end()) return 0;
    return static_cast<std::uint16_t>(found->second.partitions.size());
}

PartitionIndex PartitionTable::next_round_robin(TopicId topic_id) {
    const auto found = sets_.find({topic_id, {}});
    MORTAR_ASSERT(found != sets_.end());
    PartitionSet& topic = found->second;
    const PartitionIndex chosen(topic.round_robin);
    topic.round_robin =
        static_cast<std::uint16_t>((topic.round_robin + 1u) % topic.partitions.size());
    return chosen;
}

Result<void> PartitionTable::close(Fiber& fiber) {
    reopening_.cancel_and_join(fiber);
    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    Result<void> first_failure;
    std::size_t written_count = 0;
    for (const PartitionSets* sets : {&sets_, &retired_}) {
        for (const auto& [first, set] : *sets) {
            for (const std::unique_ptr<Partition>& partition : set.partitions) {
                if (partition->log_ended_) continue;
                if (partition->end().last > Sequence(0) &&
                    ++written_count > CLOSING_WRITE_BACKS_MAX)
                    partition->log().skip_write_back();
                Result<void> closed = close_log(fiber, *partition);
                if (!closed.ok() && first_failure.ok()) first_failure = std::move(closed);
            }
        }
    }
    return first_failure;
}

void PartitionTable::note_committed(PartitionKey key, Sequence known) {
    Partition* partition = find(key);
    if (partition == nullptr) return;
    partition->raise_commit_floor(known);
    if (partition->is_quarantined()) report_quarantine(*partition);
}

void PartitionTable::count_unflushed(Partition& partition) {
    const std::uint64_t now_bytes = partition.log().unflushed_bytes();
    unflushed_bytes_ += now_bytes;
    unflushed_bytes_ -= std::exchange(partition.counted_unflushed_bytes_, now_bytes);
}

std::size_t PartitionTable::unserved_count() const {
    return count_of([](const Partition& partition) {
        return partition.is_quarantined() || partition.is_closed();
    });
}

std::size_t PartitionTable::closed_count() const {
    return count_of([](const Partition& partition) {
        return partition.is_closed() && !partition.is_quarantined();
    });
}

std::size_t PartitionTable::count_of(bool (*is_meant)(const Partition&)) const {
    count_work(&WorkCounts::entries, opened_count_);
    std::size_t count = 0;
    for (const auto& [first, set] : sets_) {
        for (const std::unique_ptr<Partition>& partition : set.partitions) {
            if (is_meant(*partition)) ++count;
        }
    }
    return count;
}

Result<PartitionTable::Opened> PartitionTable::open_log_and_windows(Fiber& fiber, PartitionKey key,
                                                                    const KnownSynced& known) {
    const std::string folder = partition_folder(key);
    Opened opened;
    opened.log = MORTAR_TRY(open_log(fiber, key, known));
    opened.known_committed = opened.log->trimmed().last;
    // The manifest knows if an empty log has had records.
    if (is_journaled() && opened.log->end().last == Sequence(0)) return opened;
    // A quarantined partition is served by nobody, so nobody asks its windows.
    if (opened.log->faulty_from().has_value()) return opened;
    Result<OpenedWindows> windows =
        open_windows(fiber, env_, folder, *opened.log, opened.log->flushed_sequence());
    if (windows.ok()) {
        opened.windows = std::move(windows->windows);
        opened.known_committed = std::max(opened.known_committed, windows->known_committed);
    } else if (!opened.log->faulty_from().has_value()) {
        // It may have begun to write what it replayed. The journal keeps whatever it has not stored.
        opened.log->skip_write_back();
        if (is_journaled()) (void)opened.log->close(fiber);
        return std::move(windows).error();
    }
    return opened;
}

void PartitionTable::attach(Partition& partition) {
    if (partition.is_quarantined()) report_quarantine(partition);
    partition.log_->set_on_flushed([this, &partition] { on_flushed(partition); });
    partition.log_->set_before_checkpoint(
        [this, &partition](Fiber& fiber, Sequence) { return save_windows_of(fiber, partition); });
}

Result<void> PartitionTable::close_log(Fiber& fiber, Partition& partition) {
    const Partition::Hurry hurry(partition);
    const std::shared_ptr<PartitionLog> log = partition.log_;
    return log->close(fiber);
}

Result<void> PartitionTable::save_windows_of(Fiber& fiber, Partition& partition) {
    const std::shared_ptr<PartitionLog> log = partition.log_;
    const Sequence through = log->last_sequence();
    return save_windows(fiber, env_.disk, partition_folder(partition.key_), partition.windows_,
                        through, partition.committed_, [&]() -> Result<WindowFate> {
                            if (log->failure().has_value()) return *log->failure();
                            if (partition.readable_seq() >= through) return WindowFate::SAVE;
                            return partition.hurry_count_ > 0 ? WindowFate::DROP : WindowFate::WAIT;
                        });
}

void PartitionTable::on_flushed(Partition& partition) {
    count_unflushed(partition);
    partition.note_readable();
    if (replication_ != nullptr) replication_->on_flushed(partition);
    if (partition.is_closed() && !partition.reopening_) {
        env_.log.error("partition_log_closed",
                       {{"partition", log_name(partition.key_)},
                        {"reason", partition.log_->failure()->to_string()}});
        if (observer_ != nullptr) observer_->on_log_failed(partition);
        start_reopening(partition);
        on_state_changed(partition);
    }
    if (partition.is_quarantined()) report_quarantine(partition);
    partition.committed_.notify_all();
}

void PartitionTable::on_committed(Partition& partition) {
    grown_topics_.insert(partition.key_.topic_id);
    if (observer_ != nullptr) observer_->on_committed(partition);
    partition.committed_.notify_all();
}

void PartitionTable::on_state_changed(Partition& partition) {
    if (replication_ != nullptr) replication_->on_state_changed(partition);
}

void PartitionTable::report_quarantine(Partition& partition) {
    if (std::exchange(partition.quarantine_reported_, true)) return;
    const std::optional<Sequence> faulty_from = partition.log_->faulty_from();
    raise_alarm(
        env_.log, Alarm::PARTITION_QUARANTINED,
        {{"partition", log_name(partition.key_)},
         {"folder", partition_folder(partition.key_)},
         {"faulty_from",
          std::to_string(
              (faulty_from ? *faulty_from : partition.log_->flushed_sequence().next()).value)},
         {"commit_seq", std::to_string(partition.commit_seq().value)},
         {"advice",
          "keep a copy of the folder; nothing is written to it any more (runbook RB-1)"}});
    on_state_changed(partition);
}

void PartitionTable::start_reopening(Partition& partition) {
    partition.reopening_ = true;
    reopening_.spawn("produce.reopen", [this, key = partition.key_](Fiber& fiber) {
        const Result<void> reopened = reopen(fiber, key);
        MORTAR_ASSERT(reopened.ok() || reopened.is(ErrorCode::CANCELLED));
    });
}

// What is on disk is read again: a failed sync is never retried as if nothing had happened (design
// 3).
Result<void> PartitionTable::reopen(Fiber& fiber, PartitionKey key) {
    Duration backoff = REOPEN_BACKOFF_MIN;
    while (true) {
        MORTAR_TRY(env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, backoff)));
        Result<void> reopened = try_reopen(fiber, key);
        if (reopened.ok() || reopened.is(ErrorCode::CANCELLED)) return reopened;
        env_.log.warn("partition_reopen_failed",
                      {{"partition", log_name(key)}, {"reason", reopened.error().to_string()}});
        backoff = std::min(backoff * 2, REOPEN_BACKOFF_MAX);
    }
}

Result<void> PartitionTable::try_reopen(Fiber& fiber, PartitionKey key) {
    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    Partition* partition = find(key);
    if (partition == nullptr) return {};
    MORTAR_ASSERT(partition->is_closed());
    if (!partition->log_ended_) {
        // Ends its fibers; that it cannot flush is known.
        Result<void> closed = close_log(fiber, *partition);
        if (closed.is(ErrorCode::CANCELLED)) return closed;
        partition->end_log();
    }
    if (!partition->is_end_known_) {
        // A repair may have failed between its rename and this sync.
        Result<void> synced = env_.disk.sync_folder(fiber, partition_folder(key));
        if (!synced.ok() && !synced.is(ErrorCode::NOT_FOUND)) return synced;
    }
    take_opened(*partition, MORTAR_TRY(open_log_and_windows(fiber, key, partition->known_synced_)));
    MORTAR_SOMETIMES(!partition->is_quarantined(), "partition: log opened again after a failure");
    return {};
}

void PartitionTable::take_opened(Partition& partition, Opened opened) {
    partition.log_ = std::move(opened.log);
    partition.arrivals_.on_opened(partition.log_->last_sequence(), env_.clock.now());
    partition.lost_committed_ = false;
    partition.is_end_known_ = true;
    partition.raise_commit_floor(opened.known_committed);
    partition.windows_ = std::move(opened.windows);
    partition.log_ended_ = partition.reopening_ = partition.quarantine_reported_ = false;
    attach(partition);
    count_unflushed(partition);
    on_state_changed(partition);
    env_.log.info("partition_reopened",
                  {{"partition", log_name(partition.key_)},
                   {"last_sequence", std::to_string(partition.log_->last_sequence().value)}});
    partition.committed_.notify_all();
    // A log writes what it got from the journal as soon as it is open, and a failure before attach was reported to nobody.
    MORTAR_SOMETIMES(partition.is_closed(), "partition: its log fails while it is opened again");
    if (partition.is_closed()) on_flushed(partition);
}

// --- repair

Result<void> PartitionTable::repair(Fiber& fiber, PartitionKey key, Sequence through,
                                    const FetchRecords& fetch) {
    if (!repairing_.insert(key).second)
        return make_error(ErrorCode::LOG_CLOSED, log_name(key) + " is being repaired");
    Result<void> done = repair_part(fiber, key, through, fetch);
    repairing_.erase(key);
    return done;
}

Result<void> PartitionTable::repair_part(Fiber& fiber, PartitionKey key, Sequence through,
                                         const FetchRecords& fetch) {
    const auto changed = [&] {
        return make_error(ErrorCode::LOG_CLOSED, log_name(key) + " changed meanwhile");
    };
    Partition* partition = find(key);
    if (partition == nullptr || partition->is_closed()) return changed();
    const std::shared_ptr<PartitionLog> log = partition->log_;
    const std::optional<DamagedPart> part = log->damaged_part();
    if (!part || through < part->first || through > part->last) return changed();
    SegmentRewrite rewritten = MORTAR_TRY(SegmentRewrite::begin(
        fiber, env_, partition_folder(key), *part, log->cut_id(), log->writes_blocks()));
    while (rewritten.last() < through && !rewritten.end_if_full(log_options_.segment_max_bytes)) {
        const ByteVector records = MORTAR_TRY(fetch(fiber, rewritten.last().next(), through));
        MORTAR_TRY(rewritten.add(fiber, records));
    }
    if (rewritten.last() > through)
        return make_error(ErrorCode::MALFORMED_PAYLOAD, "more records than asked for");
    MORTAR_TRY(rewritten.sync(fiber));

    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    partition = find(key);
    if (partition == nullptr || partition->log_ != log || partition->is_closed() ||
        log->damaged_part() != part)
        return changed();
    return put_in_place(fiber, *partition, std::move(rewritten));
}

// With topology_ held: nobody else opens, closes or removes it.
Result<void> PartitionTable::put_in_place(Fiber& fiber, Partition& partition,
                                          SegmentRewrite rewritten) {
    // What it still had to write ends first. It stays damaged, so nothing is appended or served.
    Result<void> closed = close_log(fiber, partition);
    partition.end_log();
    if (!closed.ok()) return closed;  // it failed, and is opened again for that
    if (rewritten.ends_earlier() && partition.known_synced_.end.last > rewritten.last())
        partition.known_synced_.end = rewritten.end();
    if (rewritten.ends_earlier() && is_journaled())
        rewritten.set_cut_id(log_options_.journal->draw_cut_id());
    Result<void> placed = rewritten.put_in_place(fiber);
    // Recovery cannot tell that a segment was replaced under its old name, and would trust a rename that is not durable.
    if (!placed.ok() && !env_.disk.sync_folder(fiber, partition_folder(partition.key_)).ok()) {
        MORTAR_SOMETIMES(true, "partition: stays closed until its repair is durable");
        leave_closed(partition, placed.error());
        return placed;
    }
    MORTAR_TRY(open_again(fiber, partition));
    MORTAR_SOMETIMES(placed.ok() && !partition.is_quarantined(), "partition: repaired");
    return placed;
}

// With topology_ held, after end_log.
Result<void> PartitionTable::open_again(Fiber& fiber, Partition& partition) {
    Result<Opened> opened = open_log_and_windows(fiber, partition.key_, partition.known_synced_);
    if (!opened.ok()) {
        leave_closed(partition, opened.error());
        return std::move(opened).error();
    }
    take_opened(partition, std::move(opened).value());
    return {};
}

// It stays closed for the time being, as if the node had just started.
void PartitionTable::leave_closed(Partition& partition, const Error& error) {
    report_unopened(partition.key_, error);
    partition.log_ = std::make_shared<UnopenedLog>(env_, partition_folder(partition.key_), error);
    partition.is_end_known_ = false;
    partition.log_ended_ = true;
    count_unflushed(partition);
    start_reopening(partition);
    if (observer_ != nullptr) observer_->on_log_failed(partition);
    on_state_changed(partition);
    partition.committed_.notify_all();
}

}  // namespace mortar
