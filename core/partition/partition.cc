#include "core/partition/partition.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/base/work.h"
#include "core/log/extensions.h"
#include "core/partition/window_file.h"

namespace mortar {
namespace {

// Its bytes are copied and checksummed. crc32c reports no work itself, because the simulator's checkers call it too.
void count_appended(const Record& record) {
    count_work(&WorkCounts::records, 1);
    count_work(&WorkCounts::bytes, 2 * record.value.size());
}

}  // namespace

std::string partition_folder(PartitionKey key) {
    return "topics/" + std::to_string(key.topic_id.value) + "/" +
           std::to_string(key.partition.value);
}

Partition::Hurry::Hurry(Partition& partition) : partition_(partition) {
    ++partition_.hurry_count_;
    partition_.committed_.notify_all();
}

Partition::Hurry::~Hurry() {
    --partition_.hurry_count_;
    partition_.hurry_ended_.notify_all();
}

Partition::Partition(PartitionTable& table, PartitionKey key, std::shared_ptr<PartitionLog> log,
                     ProducerWindows windows)
    : table_(table), key_(key), log_(std::move(log)), windows_(std::move(windows)) {
    arrivals_.on_opened(log_->last_sequence(), table_.env_.clock.now());
}

Sequence Partition::commit_seq() const {
    if (lost_committed_ || !is_end_known_) return commit_seq_;
    return std::min(commit_seq_, log_->last_sequence());
}

// Before the log was ever opened nobody can say what it holds: try_reopen asks again.
void Partition::raise_commit_floor(Sequence known) {
    readable_seen_ = std::max(readable_seen_, known);
    commit_seq_ = std::max(commit_seq_, readable_seen_);
    if (is_closed() || !is_end_known_) return;
    lost_committed_ = lost_committed_ || log_->flushed_sequence() < readable_seen_;
    MORTAR_SOMETIMES(lost_committed_, "partition: the log lost committed records");
}

void Partition::note_readable() {
    readable_seen_ = std::max(readable_seen_, readable_seq());
    if (!lost_committed_ || log_->flushed_sequence() < readable_seen_) return;
    MORTAR_SOMETIMES(true, "partition: a leader brought lost records back");
    lost_committed_ = quarantine_reported_ = false;
}

void Partition::end_log() {
    log_ended_ = true;
    known_synced_ = log_->known_synced();
}

void Partition::advance_commit(Sequence committed) {
    const Sequence reached = std::min(committed, log_->last_sequence());
    if (reached <= commit_seq_) return;
    commit_seq_ = reached;
    note_readable();
    table_.on_committed(*this);
}

Result<Sequence> Partition::append(const Record& record) {
    count_appended(record);
    const Sequence sequence = MORTAR_TRY(log_->append(record));
    MORTAR_ASSERT(sequence > commit_seq());
    windows_.on_record(record.producer_id, record.producer_seq, sequence);
    note_arrival(record, sequence, table_.env_.clock.now());
    // Not the maximum: a step from before storage format 3 has no mark, and later marks must not pretend otherwise.
    latest_unix_ms_ = latest_time_of(record);
    latest_time_epoch_ = record.leader_epoch;
    table_.count_unflushed(*this);
    if (table_.replication_ != nullptr) table_.replication_->on_appended(*this);
    return sequence;
}

void Partition::note_arrival(const Record& record, Sequence sequence, MonoTime now) {
    arrivals_.add(sequence, record.key.size() + record.value.size(), now);
    if (record.producer_id.value == 0) ++non_idempotent_count_;
}

Result<void> Partition::append_bytes(ByteSpan records) {
    const MonoTime now = table_.env_.clock.now();
    Result<void> appended = log_->append_bytes(records, [this, now](const Record& record) {
        count_appended(record);
        windows_.on_record(record.producer_id, record.producer_seq, record.sequence);
        note_arrival(record, record.sequence, now);
    });
    table_.count_unflushed(*this);
    return appended;
}

Result<RecordBatch> Partition::read(Fiber& fiber, Sequence from, Sequence through,
                                    std::uint64_t max_bytes) {
    const std::shared_ptr<PartitionLog> log = log_;
    return log->read(fiber, from, through, max_bytes);
}

Result<RecordBytes> Partition::read_bytes(Fiber& fiber, Sequence from, Sequence through,
                                          std::uint64_t max_bytes) {
    const std::shared_ptr<PartitionLog> log = log_;
    return log->read_bytes(fiber, from, through, max_bytes);
}

Result<LeaderEpoch> Partition::epoch_at(Fiber& fiber, Sequence sequence) {
    const std::shared_ptr<PartitionLog> log = log_;
    return log->epoch_at(fiber, sequence);
}

Result<void> Partition::cut(Fiber& fiber, Sequence keep_through) {
    MORTAR_ASSERT(keep_through >= commit_seq());
    const Hurry hurry(*this);
    const std::shared_ptr<PartitionLog> log = log_;
    if (log->faulty_from() && *log->faulty_from() <= keep_through)
        return make_error(ErrorCode::DAMAGED, log_name(key_));
    MORTAR_TRY(wait_flushed(fiber, *log, keep_through));
    const bool was_quarantined = is_quarantined();
    if (keep_through == log->last_sequence() && !was_quarantined) return {};
    // Made first: what fails here leaves the log as it is.
    OpenedWindows kept =
        MORTAR_TRY(open_windows(fiber, table_.env_, partition_folder(key_), *log, keep_through));
    MORTAR_TRY(log->cut(fiber, keep_through));
    if (log != log_) return make_error(ErrorCode::LOG_CLOSED, log_name(key_));
    windows_ = std::move(kept.windows);
    arrivals_.on_truncated(keep_through);
    quarantine_reported_ = is_quarantined();
    table_.count_unflushed(*this);
    if (was_quarantined) table_.on_state_changed(*this);
    committed_.notify_all();
    return {};
}

Result<void> Partition::wait_flushed(Fiber& fiber, PartitionLog& log, Sequence through) {
    while (!log.failure() && log.flushed_sequence() < through)
        MORTAR_TRY(committed_.wait(fiber));
    if (log.failure()) return make_error(ErrorCode::LOG_CLOSED, log_name(key_));
    return {};
}

Result<void> Partition::make_durable(Fiber& fiber) {
    const Hurry hurry(*this);
    const std::shared_ptr<PartitionLog> log = log_;
    return log->make_durable(fiber);
}

Result<std::vector<EpochRun>> Partition::runs_behind_damage(Fiber& fiber) {
    const std::shared_ptr<PartitionLog> log = log_;
    return log->runs_behind_damage(fiber);
}

Result<void> Partition::repair(Fiber& fiber, Sequence through, const FetchRecords& fetch) {
    return table_.repair(fiber, key_, through, fetch);
}

Result<Scrubbed> Partition::scrub(Fiber& fiber, Sequence from, std::uint64_t max_bytes) {
    const std::shared_ptr<PartitionLog> log = log_;
    return log->scrub(fiber, from, max_bytes);
}

}  // namespace mortar
