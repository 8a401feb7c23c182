#include "core/meta/metadata_log.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/env/raise_alarm.h"
#include "core/fiber/deadline.h"
#include "core/fiber/event.h"
#include "core/fiber/group.h"
#include "core/fiber/mutex.h"
#include "core/log/whole_file.h"
#include "core/meta/metadata_files.h"
#include "core/meta/metadata_format.h"
#include "core/meta/metadata_recovery.h"
#include "core/meta/metadata_state.h"

namespace mortar {
namespace {
// Records are synced one by one, so that no more than one can be torn. With more than this many waiting (a follower
// catches up) a whole new log file is cheaper.
constexpr std::uint64_t SINGLE_SYNCS_MAX = 32;

// Or ends what is half done: consuming goes on while the disk is full.
bool makes_room(const MutationBody& body) {
    return std::holds_alternative<TopicDeleted>(body) ||
           std::holds_alternative<GroupDeleted>(body) || std::holds_alternative<GroupMoved>(body) ||
           std::holds_alternative<MembersLeft>(body) ||
           std::holds_alternative<PartitionsReleased>(body) ||
           std::holds_alternative<TargetsChanged>(body) ||
           std::holds_alternative<LedgerEnded>(body) ||
           std::holds_alternative<FormatRaised>(body) ||
           std::holds_alternative<RetentionSet>(body) || std::holds_alternative<TopicAged>(body) ||
           std::holds_alternative<TopicTrimmed>(body) ||
           std::holds_alternative<RetentionAdvanced>(body) ||
           std::holds_alternative<TokenRevoked>(body) ||
           std::holds_alternative<BackupStarted>(body) || std::holds_alternative<BackupEnded>(body);
}

class DiskMetadataLog : public MetadataLog {
  public:
    DiskMetadataLog(Env& env, std::string folder, std::uint32_t snapshot_records,
                    const Features& features)
        : env_(env),
          folder_(std::move(folder)),
          files_(env, folder_, snapshot_records),
          writing_(env.scheduler),
          reopening_(env.scheduler) {
        if (features.block_layout) files_.use_blocks();
    }

    Result<void> recover(Fiber& fiber, const std::function<Result<void>(Fiber&)>& before_repair);
    void raise_features(Fiber& fiber, const Features& features) override;
    void set_observer(ReplicatedLogObserver* observer) override { observer_ = observer; }

    LogEnd end() const override { return state_.end(); }
    Sequence flushed() const override { return state_.flushed(); }
    Sequence commit_seq() const override { return state_.committed(); }
    Sequence known_committed() const override { return std::max(commit_seq(), marked_commit_); }
    std::optional<Sequence> faulty_from() const override {
        return is_quarantined_ ? Sequence(1) : faulty_from_;
    }
    bool is_closed() const override { return is_closed_ || failure_.has_value(); }
    Result<RecordBytes> read_bytes(Fiber& fiber, Sequence from, Sequence through,
                                   std::uint64_t max_bytes) override;
    Result<LeaderEpoch> epoch_at(Fiber&, Sequence sequence) override {
        MORTAR_ASSERT(sequence > Sequence{} && sequence <= end().last);
        return state_.epoch_at(sequence);
    }
    Result<void> append_bytes(ByteSpan records) override;
    Result<void> cut(Fiber& fiber, Sequence keep_through) override;
    Result<void> make_durable(Fiber& fiber) override;
    void advance_commit(Sequence committed) override;

    Result<void> begin_term(LeaderEpoch leader_epoch) override;
    void end_term() override;
    Result<MutationId> propose(Fiber& fiber, MutationBody body) override {
        const auto make = [&body](const Catalog&) -> Result<MutationBody> {
            return std::move(body);
        };
        return propose(fiber, std::function<Result<MutationBody>(const Catalog&)>(make));
    }
    Result<MutationId> propose(
        Fiber& fiber, std::function<Result<MutationBody>(const Catalog& catalog)> make) override;

    const Catalog& catalog() const override { return state_.catalog(); }
    std::vector<Topic> topics_in_tail() const override { return state_.topics_in_tail(); }
    std::optional<Topic> next_topic_in_tail(TopicId after) const override {
        return state_.next_topic_in_tail(after);
    }
    LedgerGenerations ledger_with_tail() const override { return state_.ledger_with_tail(); }
    std::vector<std::uint64_t> unsynced_ledgers() const override {
        return state_.unsynced_ledgers();
    }
    std::uint16_t format_with_tail() const override { return state_.format_with_tail(); }
    bool is_quarantined() const override { return is_quarantined_; }
    bool is_read_only() const override { return failure_.has_value() || faulty_from_.has_value(); }
    void set_on_applied(std::function<void(const Mutation&)> on_applied) override {
        on_applied_ = std::move(on_applied);
    }
    void set_on_flushed(std::function<void()> on_flushed) override {
        on_flushed_ = std::move(on_flushed);
    }
    void set_on_replaced(std::function<void()> on_replaced) override {
        on_replaced_ = std::move(on_replaced);
    }
    Result<MetadataSnapshot> snapshot() override;
    Result<void> install_snapshot(Fiber& fiber, ByteSpan snapshot) override;
    Result<void> save_commit(Fiber& fiber) override;
    Result<void> close(Fiber& fiber) override;

  private:
    using Make = std::function<Result<MutationBody>(const Catalog& catalog)>;
    Result<void> check_open() const;
    Result<void> check_term(std::uint64_t term) const;
    Result<void> check_space(Fiber& fiber, const MutationBody& body);
    Result<Mutex::Guard> lock_in_time(Fiber& fiber, Mutex& mutex);
    Result<void> wait_for_earlier(Fiber& fiber, std::uint64_t term);
    Result<MutationId> append_own(Fiber& fiber, std::uint64_t term, const Make& make);
    Result<MutationId> wait_committed(Fiber& fiber, std::uint64_t term, MutationId mutation_id);
    Result<void> undo_write(Fiber& fiber, const Error& cause);
    bool is_patience_over() const;

    void set_flushed(Sequence flushed);
    void take_state(Catalog state);
    void start_writer();
    void write_behind(Fiber& fiber);
    Result<bool> write_step(Fiber& fiber);
    Result<void> write_generation(Fiber& fiber, const Catalog& state,
                                  const MetadataRecords& behind);
    Result<void> write_generation(Fiber& fiber, Sequence through) {
        return write_generation(fiber, catalog(), state_.tail_through(through));
    }
    Result<void> save_in_generation(Fiber& fiber);
    Result<void> begin_anew(Fiber& fiber);
    Result<void> cut_files(Fiber& fiber, Sequence keep_through);

    void fail(const Error& error);
    void say_changed();
    void start_reopening();
    void reopen(Fiber& fiber);
    Result<void> try_reopen(Fiber& fiber);

    Env& env_;
    std::string folder_;
    ReplicatedLogObserver* observer_ = nullptr;
    std::function<void(const Mutation&)> on_applied_;
    std::function<void()> on_flushed_;
    std::function<void()> on_replaced_;

    MetadataState state_;
    std::optional<Sequence> commit_limit_;  // while something behind it is being cut
    Sequence marked_commit_;                // by a commit marker of an earlier life
    MetadataSnapshot served_;               // to peers
    Event changed_;                         // of all that proposals and make_durable wait for

    std::uint64_t term_ = 0;  // counts begin_term and end_term
    std::optional<LeaderEpoch> leading_in_;
    Mutex turn_;              // of proposals
    MonoTime progress_at_{};  // when one was committed

    bool is_quarantined_ = false;
    bool is_closed_ = false;
    std::optional<Sequence> faulty_from_;  // committed, and does not fit the state
    std::optional<Error> failure_;         // nothing is written until it was opened again
    bool is_reopening_ = false;

    Mutex io_;             // one at a time works on the files
    MetadataFiles files_;  // not open: nothing is on disk
    bool has_writer_ = false;
    Group writing_;
    Group reopening_;
};

// --- start

Result<void> DiskMetadataLog::recover(Fiber& fiber,
                                      const std::function<Result<void>(Fiber&)>& before_repair) {
    RecoveredMetadata recovered = MORTAR_TRY(recover_metadata(fiber, env_, folder_));
    is_quarantined_ = recovered.is_quarantined;
    if (is_quarantined_) return {};
    state_.replace(std::move(recovered.catalog));
    for (Mutation& mutation : recovered.tail)
        state_.push(MetadataRecord(std::move(mutation)));
    // The generation that is written below takes the torn file's place.
    if (recovered.is_tail_torn) {
        raise_alarm(env_.log, Alarm::METADATA_TAIL_TORN,
                    {{"folder", folder_}, {"behind", std::to_string(end().last.value)}});
        if (before_repair) MORTAR_TRY(before_repair(fiber));
    }
    MORTAR_TRY(make_folders_durably(fiber, env_.disk, folder_));
    MORTAR_TRY(files_.take_over(fiber, recovered));
    // Names that are seen here may be those of a process that died between rename and sync; what is appended must not go
    // with them.
    MORTAR_TRY(env_.disk.sync_folder(fiber, folder_));
    // The last record may be in the page cache only. Writing it again in place could tear what was acknowledged;
    // a new generation leaves the old one as it is until the new one is durable.
    const bool goes_on = recovered.is_tail_clean && recovered.has_blocks == files_.writes_blocks();
    MORTAR_TRY(goes_on ? files_.go_on_from(fiber, end().last.next())
                       : write_generation(fiber, end().last));
    marked_commit_ = sequence_of(recovered.known_committed);
    advance_commit(marked_commit_);
    return {};
}

void DiskMetadataLog::raise_features(Fiber& fiber, const Features& features) {
    if (!features.block_layout) return;
    files_.use_blocks();
    const Result<Mutex::Guard> io = io_.lock(fiber);
    if (!io.ok() || is_closed() || is_quarantined_ || !files_.has_old_layout()) return;
    if (!save_in_generation(fiber).ok()) files_.put_off_generation(commit_seq());
}

// --- the leader's side

Result<void> DiskMetadataLog::begin_term(LeaderEpoch leader_epoch) {
    if (leader_epoch < end().leader_epoch) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          folder_ + " was written in leader_epoch " +
                              std::to_string(end().leader_epoch.value) + ", this one is " +
                              std::to_string(leader_epoch.value));
    }
    ++term_;
    leading_in_ = leader_epoch;
    return {};
}

void DiskMetadataLog::end_term() {
    ++term_;
    leading_in_.reset();
    changed_.notify_all();
}

Result<MutationId> DiskMetadataLog::propose(Fiber& fiber, Make make) {
    // While the log is opened again nobody waits for it.
    const std::uint64_t term = term_;
    MORTAR_TRY(check_term(term));
    // One at a time: what is validated is all that will have been committed before it.
    const Mutex::Guard turn = MORTAR_TRY(lock_in_time(fiber, turn_));
    MORTAR_TRY(wait_for_earlier(fiber, term));
    const MutationId mutation_id = MORTAR_TRY(append_own(fiber, term, make));
    return wait_committed(fiber, term, mutation_id);
}

Result<void> DiskMetadataLog::check_open() const {
    if (is_quarantined_) {
        return make_error(ErrorCode::METADATA_QUARANTINED,
                          "the metadata of this node is in quarantine; see runbook RB-2");
    }
    if (is_read_only()) {
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "the metadata log failed and is being opened again: retry");
    }
    if (is_closed_) return make_error(ErrorCode::METADATA_READ_ONLY, "the node is stopping");
    return {};
}

Result<void> DiskMetadataLog::check_term(std::uint64_t term) const {
    MORTAR_TRY(check_open());
    if (!leading_in_.has_value() || term != term_)
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "this node does not lead: find the leader");
    return {};
}

Result<void> DiskMetadataLog::check_space(Fiber& fiber, const MutationBody& body) {
    if (makes_room(body)) return {};
    const Result<DiskSpace> space = env_.disk.space(fiber);
    // A disk that cannot tell is judged by the write.
    if (!space.ok() || space->free_bytes >= METADATA_SPACE_RESERVE_BYTES) return {};
    MORTAR_SOMETIMES(true, "metadata is read-only: the disk is full");
    return make_error(ErrorCode::METADATA_READ_ONLY,
                      "the disk is full; delete topics or free some space");
}

bool DiskMetadataLog::is_patience_over() const {
    return env_.clock.now() >= progress_at_ + METADATA_COMMIT_TIMEOUT;
}

// As long as others get on, their number does not matter.
Result<Mutex::Guard> DiskMetadataLog::lock_in_time(Fiber& fiber, Mutex& mutex) {
    MonoTime deadline = deadline_after(env_.clock, METADATA_COMMIT_TIMEOUT);
    while (true) {
        Result<Mutex::Guard> locked = mutex.lock(fiber, deadline);
        if (!locked.is(ErrorCode::TIMED_OUT)) return locked;
        if (is_patience_over())
            return make_error(ErrorCode::METADATA_READ_ONLY,
                              "an earlier change is not done: retry");
        deadline = progress_at_ + METADATA_COMMIT_TIMEOUT;
    }
}

Result<void> DiskMetadataLog::wait_for_earlier(Fiber& fiber, std::uint64_t term) {
    const MonoTime deadline = deadline_after(env_.clock, METADATA_COMMIT_TIMEOUT);
    while (true) {
        MORTAR_TRY(check_term(term));
        if (commit_seq() == end().last && flushed() == end().last) return {};
        const Result<void> woken = changed_.wait(fiber, deadline);
        if (woken.ok()) continue;
        if (!woken.is(ErrorCode::TIMED_OUT)) return woken;
        MORTAR_SOMETIMES(true, "metadata is read-only: an earlier mutation is not committed");
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "an earlier change is not committed yet: retry");
    }
}

// OK: it stands in the log. METADATA_READ_ONLY: not there, also after a restart. MUTATION_FENCED: a restart will tell.
Result<MutationId> DiskMetadataLog::append_own(Fiber& fiber, std::uint64_t term, const Make& make) {
    const Mutex::Guard io = MORTAR_TRY(lock_in_time(fiber, io_));
    MORTAR_TRY(check_term(term));
    MORTAR_ASSERT(commit_seq() == end().last && flushed() == end().last);
    Mutation mutation;
    mutation.body = MORTAR_TRY(make(catalog()));
    MORTAR_TRY(catalog().validate(mutation.body));
    MORTAR_TRY(check_space(fiber, mutation.body));
    MORTAR_TRY(check_term(term));
    mutation.mutation_id = mutation_of(end().last.next());
    mutation.leader_epoch = *leading_in_;
    mutation.timestamp_unix_ms = env_.clock.wall_unix_ms();
    MetadataRecord record(std::move(mutation));
    // Nobody has seen it before it is written: until then it can be taken back, and its number given to another.
    Result<void> written = files_.append(fiber, *record.bytes);
    if (written.ok()) written = check_term(term);
    if (!written.ok()) {
        const Result<void> undone = undo_write(fiber, written.error());
        if (failure_.has_value()) start_reopening();
        return undone.error();
    }
    state_.push(std::move(record));
    // Before the own sync: the others work meanwhile.
    if (observer_ != nullptr) observer_->on_appended(*this);
    start_writer();
    return mutation_of(end().last);
}

Result<MutationId> DiskMetadataLog::wait_committed(Fiber& fiber, std::uint64_t term,
                                                   MutationId mutation_id) {
    const MonoTime deadline = deadline_after(env_.clock, METADATA_COMMIT_TIMEOUT);
    while (true) {
        // In another term another mutation may have this number.
        if (term != term_)
            return make_error(ErrorCode::MUTATION_FENCED,
                              "outcome unknown: this node does not lead any more");
        if (catalog().last_mutation() >= mutation_id) return mutation_id;
        if (is_read_only())
            return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: the disk failed");
        const Result<void> woken = changed_.wait(fiber, deadline);
        if (woken.ok()) continue;
        if (!woken.is(ErrorCode::TIMED_OUT)) return woken.error();
        MORTAR_SOMETIMES(true, "metadata mutation is not committed in time");
        return make_error(ErrorCode::MUTATION_FENCED,
                          "outcome unknown: it was not committed in time");
    }
}

// All of the bytes may be there although the write failed. Nobody may be told "not executed" before they are
// durably gone. Never OK.
Result<void> DiskMetadataLog::undo_write(Fiber& fiber, const Error& cause) {
    env_.log.warn("metadata_write_failed", {{"reason", cause.to_string()}});
    const Result<void> cut = files_.undo_append(fiber, end().last);
    if (!cut.ok()) {
        fail(cut.error());
        return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: the disk failed");
    }
    MORTAR_SOMETIMES(true, "metadata write was undone");
    if (cause.code == ErrorCode::METADATA_READ_ONLY) return cause;
    return make_error(ErrorCode::METADATA_READ_ONLY, cause.code == ErrorCode::NO_SPACE
                                                         ? "the disk is full; free some space"
                                                         : "the disk refused the write");
}

// --- both sides

void DiskMetadataLog::advance_commit(Sequence committed) {
    if (is_quarantined_ || faulty_from_.has_value()) return;
    const Sequence through = std::min(committed, commit_limit_.value_or(end().last));
    if (through <= commit_seq()) return;
    while (commit_seq() < through) {
        // Append cannot look into what has others before it; what a leader committed fits, unless something is very wrong.
        const Sequence next = commit_seq().next();
        const Result<void> fits = state_.commit_next();
        if (!fits.ok()) {
            faulty_from_ = next;
            raise_alarm(env_.log, Alarm::METADATA_MUTATION_DOES_NOT_FIT,
                        {{"mutation_id", std::to_string(next.value)},
                         {"reason", fits.error().to_string()}});
            say_changed();
            return;
        }
        if (on_applied_) on_applied_(state_.find(next)->mutation);
    }
    progress_at_ = env_.clock.now();
    state_.trim();
    changed_.notify_all();
    if (files_.is_generation_due(commit_seq())) start_writer();
}

Result<void> DiskMetadataLog::append_bytes(ByteSpan records) {
    MORTAR_ASSERT(!leading_in_.has_value());
    if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
    // What it held cannot be told from what it has lost.
    if (faulty_from_.has_value() || (is_quarantined_ && end().last > Sequence{}))
        return make_error(ErrorCode::DAMAGED, folder_ + " takes only a snapshot");
    std::vector<MetadataRecord> taken = MORTAR_TRY(state_.parse_next(records));
    if (taken.empty()) return {};
    if (std::exchange(is_quarantined_, false)) {
        MORTAR_SOMETIMES(true, "metadata in quarantine is filled again");
        say_changed();
    }
    for (MetadataRecord& record : taken)
        state_.push(std::move(record));
    start_writer();
    return {};
}

void DiskMetadataLog::set_flushed(Sequence flushed) {
    if (flushed <= state_.flushed()) return;
    state_.set_flushed(flushed);
    changed_.notify_all();
    if (on_flushed_) on_flushed_();
    if (observer_ != nullptr) observer_->on_flushed(*this);
}

// --- the log's own fiber: it lives as long as there is work

void DiskMetadataLog::start_writer() {
    if (has_writer_ || is_closed()) return;
    has_writer_ = true;
    writing_.spawn("metadata.writer", [this](Fiber& fiber) { write_behind(fiber); });
}

void DiskMetadataLog::write_behind(Fiber& fiber) {
    while (!failure_.has_value()) {
        const Result<Mutex::Guard> io = io_.lock(fiber);
        if (!io.ok() || failure_.has_value()) break;
        const Result<bool> worked = write_step(fiber);
        if (!worked.ok()) fail(worked.error());
        if (!worked.ok() || !*worked) break;
    }
    has_writer_ = false;
    if (failure_.has_value()) start_reopening();
}

// False when there is nothing to do.
Result<bool> DiskMetadataLog::write_step(Fiber& fiber) {
    if (is_quarantined_) return false;
    const std::uint64_t waiting = sequence_distance(flushed(), end().last);
    if (waiting > 0 && (!files_.is_open() || waiting > SINGLE_SYNCS_MAX)) {
        if (!files_.is_open()) MORTAR_TRY(files_.begin(fiber));
        MORTAR_SOMETIMES(waiting > SINGLE_SYNCS_MAX, "metadata: many records in one new file");
        MORTAR_TRY(write_generation(fiber, end().last));
        return true;
    }
    if (waiting > 0) {
        const Sequence next = flushed().next();
        const std::shared_ptr<const ByteVector> bytes = state_.find(next)->bytes;
        if (files_.last() < next) MORTAR_TRY(files_.append(fiber, *bytes));
        MORTAR_TRY(files_.sync(fiber));
        set_flushed(next);
        return true;
    }
    if (!files_.is_generation_due(commit_seq())) return false;
    const Result<void> rotated = write_generation(fiber, end().last);
    if (!rotated.ok()) {
        env_.log.warn("metadata_snapshot_failed", {{"reason", rotated.error().to_string()}});
        files_.put_off_generation(commit_seq());
    }
    return !failure_.has_value();
}

Result<void> DiskMetadataLog::write_generation(Fiber& fiber, const Catalog& state,
                                               const MetadataRecords& behind) {
    MetadataFiles::LogFile next = MORTAR_TRY(files_.prepare(fiber, state, behind));
    const Result<void> published = files_.publish(fiber, std::move(next));
    if (!published.ok()) {
        fail(published.error());
        return published;
    }
    set_flushed(files_.last());
    files_.remove_older(fiber);
    return {};
}

Result<void> DiskMetadataLog::make_durable(Fiber& fiber) {
    const Sequence asked = end().last;
    while (true) {
        if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
        if (flushed() >= std::min(asked, end().last)) break;
        MORTAR_TRY(changed_.wait(fiber));
    }
    const Mutex::Guard io = MORTAR_TRY(io_.lock(fiber));
    if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
    if (is_quarantined_ || files_.known_durable() == flushed()) return {};
    return files_.mark_durable(fiber, flushed());
}

Result<void> DiskMetadataLog::save_commit(Fiber& fiber) {
    const Sequence asked = commit_seq();
    const Mutex::Guard io = MORTAR_TRY(io_.lock(fiber));
    if (asked == Sequence{} || (files_.is_open() && files_.first() > asked)) return {};
    const Result<void> saved = save_in_generation(fiber);
    if (!saved.is(ErrorCode::NO_SPACE)) return saved;
    MORTAR_SOMETIMES(true, "metadata: a commit is saved by a marker");
    return files_.mark_committed(fiber, asked);
}

Result<void> DiskMetadataLog::save_in_generation(Fiber& fiber) {
    if (failure_.has_value()) return *failure_;
    if (is_closed_) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
    if (!files_.is_open()) MORTAR_TRY(files_.begin(fiber));
    Result<void> written = write_generation(fiber, end().last);
    if (failure_.has_value()) start_reopening();
    return written;
}

// --- cut, snapshots

Result<void> DiskMetadataLog::cut(Fiber& fiber, Sequence keep_through) {
    MORTAR_ASSERT(!leading_in_.has_value());
    const Mutex::Guard io = MORTAR_TRY(io_.lock(fiber));
    if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
    MORTAR_ASSERT(keep_through >= commit_seq());
    if (is_quarantined_ && end().last == Sequence{}) return begin_anew(fiber);
    if (keep_through >= end().last) return {};
    commit_limit_ = keep_through;
    Result<void> done = cut_files(fiber, keep_through);
    commit_limit_.reset();
    if (failure_.has_value()) start_reopening();
    if (end().last == keep_through && on_replaced_) on_replaced_();
    start_writer();
    return done;
}

Result<void> DiskMetadataLog::begin_anew(Fiber& fiber) {
    MORTAR_TRY(files_.begin(fiber));
    const Result<void> written = write_generation(fiber, Sequence{});
    if (failure_.has_value()) start_reopening();
    MORTAR_TRY(written);
    MORTAR_SOMETIMES(true, "metadata in quarantine begins anew, empty");
    is_quarantined_ = false;
    say_changed();
    return {};
}

Result<void> DiskMetadataLog::cut_files(Fiber& fiber, Sequence keep_through) {
    // No mark was ever above what is flushed.
    if (files_.known_durable().value_or(flushed()) > keep_through)
        MORTAR_TRY(files_.mark_durable(fiber, keep_through));
    Result<void> written = write_generation(fiber, keep_through);
    // Once the new file may be there, the next one must hold as little.
    if (written.ok() || failure_.has_value()) {
        state_.drop_behind(keep_through);
        changed_.notify_all();
    }
    return written;
}

Result<MetadataSnapshot> DiskMetadataLog::snapshot() {
    if (is_quarantined_ || commit_seq() == Sequence{})
        return make_error(ErrorCode::NOT_FOUND, folder_ + " has no state");
    const Sequence readable_from = std::min(state_.first_in_memory(), files_.readable_from());
    if (served_.bytes == nullptr || served_.through.next() < readable_from)
        served_ = {commit_seq(),
                   std::make_shared<const ByteVector>(encode_metadata_snapshot(catalog()))};
    return served_;
}

Result<void> DiskMetadataLog::install_snapshot(Fiber& fiber, ByteSpan snapshot) {
    MORTAR_ASSERT(!leading_in_.has_value());
    Catalog state = MORTAR_TRY(parse_metadata_snapshot(snapshot, "the snapshot of a peer"));
    const Sequence through = sequence_of(state.last_mutation());
    const Mutex::Guard io = MORTAR_TRY(io_.lock(fiber));
    if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
    const bool is_refill = is_quarantined_ || faulty_from_.has_value();
    if (through < commit_seq() || (through == commit_seq() && !is_refill)) return {};
    if (state.last_leader_epoch() < catalog().last_leader_epoch())
        return make_error(ErrorCode::DAMAGED, "the snapshot of a peer is of an older epoch");
    commit_limit_ = commit_seq();
    Result<void> done;
    if (is_quarantined_ || !files_.is_open()) done = files_.begin(fiber);
    // What stands behind the snapshot in the file would be taken for its continuation. What it covers stays until it is
    // there: a majority may count on this copy.
    if (done.ok() && !is_quarantined_ && end().last > through) done = cut_files(fiber, through);
    if (done.ok()) done = write_generation(fiber, state, {});
    commit_limit_.reset();
    if (done.ok()) {
        // The log before it does not lead up to it: no generation to fall back to.
        files_.remove_all_older(fiber);
        take_state(std::move(state));
    }
    if (failure_.has_value()) start_reopening();
    return done;
}

// It is on disk, and nothing behind it.
void DiskMetadataLog::take_state(Catalog state) {
    MORTAR_SOMETIMES(true, "metadata snapshot of a peer installed");
    state_.replace(std::move(state));
    files_.forget_before(end().last.next());
    served_ = {};
    is_quarantined_ = false;
    faulty_from_.reset();
    changed_.notify_all();
    if (on_replaced_) on_replaced_();
    say_changed();
    if (observer_ != nullptr) observer_->on_flushed(*this);
}

// --- reading

Result<RecordBytes> DiskMetadataLog::read_bytes(Fiber& fiber, Sequence from, Sequence through,
                                                std::uint64_t max_bytes) {
    MORTAR_ASSERT(from > Sequence{} && from <= end().last);
    if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, folder_ + " is closed");
    if (state_.find(from) != nullptr) return state_.read(from, through, max_bytes);
    Result<RecordBytes> read = files_.read(fiber, from, std::min(through, flushed()), max_bytes);
    if (!read.is(ErrorCode::DAMAGED)) return read;
    // The state is in memory: a new generation makes the file needless, and peers take the snapshot instead.
    const Error only_in_snapshot = files_.forget_file(from, commit_seq());
    start_writer();
    return only_in_snapshot;
}

// --- failures

void DiskMetadataLog::fail(const Error& error) {
    if (failure_.has_value()) return;
    failure_ = error;
    env_.log.error("metadata_log_failed", {{"reason", error.to_string()}});
    say_changed();
}

void DiskMetadataLog::say_changed() {
    changed_.notify_all();
    if (observer_ != nullptr) observer_->on_state_changed(*this);
}

void DiskMetadataLog::start_reopening() {
    if (is_closed_ || std::exchange(is_reopening_, true)) return;
    reopening_.spawn("metadata.reopen", [this](Fiber& fiber) { reopen(fiber); });
}

void DiskMetadataLog::reopen(Fiber& fiber) {
    for (Duration backoff = METADATA_REOPEN_BACKOFF_MIN;;
         backoff = std::min(backoff * 2, METADATA_REOPEN_BACKOFF_MAX)) {
        if (!env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, backoff)).ok()) return;
        const Result<void> reopened = try_reopen(fiber);
        if (reopened.is(ErrorCode::CANCELLED)) return;
        if (reopened.ok()) break;
        failure_ = reopened.error();
        env_.log.error("metadata_reopen_failed", {{"reason", reopened.error().to_string()},
                                                  {"advice", "check the disk; it is tried again"}});
    }
    is_reopening_ = false;
    failure_.reset();
    say_changed();
    start_writer();
}

// A failed sync is never retried as if nothing had happened (design 3): what is on disk is read again, must be what was synced
// or end earlier, and goes on in a new generation. What was appended and not synced is written there from memory: others may
// have it, and its number may not be given to another mutation.
Result<void> DiskMetadataLog::try_reopen(Fiber& fiber) {
    const Mutex::Guard io = MORTAR_TRY(io_.lock(fiber));
    if (!files_.is_open()) {
        MORTAR_TRY(files_.begin(fiber));
    } else {
        RecoveredMetadata found = MORTAR_TRY(recover_metadata(fiber, env_, folder_));
        if (found.is_quarantined) {
            // This process still has all of it, in memory.
            MORTAR_SOMETIMES(true, "metadata log written anew from memory");
            files_.close();
            MORTAR_TRY(files_.begin(fiber));
            return write_generation(fiber, end().last);
        }
        MORTAR_TRY(env_.disk.sync_folder(fiber, folder_));
        const Sequence found_committed = sequence_of(found.catalog.last_mutation());
        const bool is_installed = found_committed > commit_seq() && found.tail.empty();
        // Rot at its end looks like a torn write. No later try would find more, and nothing of it is used: memory has all.
        const bool has_lost_end = found_committed.value + found.tail.size() < flushed().value;
        MORTAR_SOMETIMES(has_lost_end, "metadata log lost its end under a living process");
        if (has_lost_end)
            raise_alarm(env_.log, Alarm::METADATA_LOST_ITS_END,
                        {{"advice", "check the disk; it is written anew"}});
        if (!is_installed && !has_lost_end)
            MORTAR_TRY(state_.check_same(found.catalog, found.tail));
        MORTAR_TRY(files_.take_over(fiber, found));
        // A snapshot of a peer whose name was written although it could not be synced.
        if (is_installed) take_state(std::move(found.catalog));
    }
    MORTAR_TRY(write_generation(fiber, end().last));
    MORTAR_SOMETIMES(true, "metadata log opened again after a failure");
    env_.log.info("metadata_reopened",
                  {{"last_mutation", std::to_string(catalog().last_mutation().value)}});
    return {};
}

Result<void> DiskMetadataLog::close(Fiber& fiber) {
    is_closed_ = true;
    const Result<void> written = writing_.join(fiber);
    if (!written.ok()) writing_.cancel_and_join(fiber);
    reopening_.cancel_and_join(fiber);
    const Mutex::Guard turn = MORTAR_TRY(turn_.lock(fiber));
    const Mutex::Guard io = MORTAR_TRY(io_.lock(fiber));
    // After a clean shutdown no record can be torn, so any loss is reported as corruption. A failure only forgoes that.
    if (files_.writes_blocks() && files_.is_open() && !failure_ && !is_quarantined_ &&
        files_.known_durable() != flushed())
        (void)files_.mark_durable(fiber, flushed());
    files_.close();
    return {};
}
}  // namespace

Result<std::unique_ptr<MetadataLog>> MetadataLog::open(
    Fiber& fiber, Env& env, std::string folder, std::uint32_t snapshot_records,
    std::function<Result<void>(Fiber& fiber)> before_repair, const Features& features) {
    MORTAR_ASSERT(snapshot_records > 0);
    auto log =
        std::make_unique<DiskMetadataLog>(env, std::move(folder), snapshot_records, features);
    MORTAR_TRY(log->recover(fiber, before_repair));
    return std::unique_ptr<MetadataLog>(std::move(log));
}

}  // namespace mortar
