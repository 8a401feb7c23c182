#include "core/meta/metadata_proposer.h"

#include <utility>

#include "core/fiber/deadline.h"
#include "core/meta/metadata_log.h"

namespace mortar {
namespace {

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

}  // namespace

Result<void> MetadataProposer::begin_term(LeaderEpoch leader_epoch) {
    const LeaderEpoch written_in = state_.end().leader_epoch;
    if (leader_epoch < written_in) {
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          status_.directory() + " was written in leader_epoch " +
                              std::to_string(written_in.value) + ", this one is " +
                              std::to_string(leader_epoch.value));
    }
    ++term_;
    leading_in_ = leader_epoch;
    return {};
}

void MetadataProposer::end_term() {
    ++term_;
    leading_in_.reset();
    events_.wake_waiters();
}

Result<MutationId> MetadataProposer::propose(Fiber& fiber, const Make& make) {
    // While the log is being opened again, nobody waits for it.
    const std::uint64_t term = term_;
    MORTAR_TRY(check_term(term));
    const Mutex::Guard turn = MORTAR_TRY(lock_in_time(fiber, turn_));
    MORTAR_TRY(wait_for_earlier(fiber, term));
    const MutationId mutation_id = MORTAR_TRY(append(fiber, term, make));
    return wait_committed(fiber, term, mutation_id);
}

Result<void> MetadataProposer::check_term(std::uint64_t term) const {
    if (status_.is_quarantined()) {
        return make_error(ErrorCode::METADATA_QUARANTINED,
                          "the metadata of this node is in quarantine; see runbook RB-2");
    }
    if (status_.is_read_only()) {
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "the metadata log failed and is being opened again: retry");
    }
    if (status_.is_stopping())
        return make_error(ErrorCode::METADATA_READ_ONLY, "the node is stopping");
    if (!is_leading() || term != term_)
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "this node does not lead: find the leader");
    return {};
}

Result<void> MetadataProposer::check_space(Fiber& fiber, const MutationBody& body) {
    if (makes_room(body)) return {};
    const Result<DiskSpace> space = env_.disk.space(fiber);
    // If the disk cannot tell, the write will.
    if (!space.ok() || space->free_bytes >= METADATA_SPACE_RESERVE_BYTES) return {};
    MORTAR_SOMETIMES(true, "metadata is read-only: the disk is full");
    return make_error(ErrorCode::METADATA_READ_ONLY,
                      "the disk is full; delete topics or free some space");
}

bool MetadataProposer::is_all_committed_and_synced() const {
    return state_.committed() == state_.end().last && state_.flushed() == state_.end().last;
}

Result<Mutex::Guard> MetadataProposer::lock_in_time(Fiber& fiber, Mutex& mutex) {
    MonoTime deadline = deadline_after(env_.clock, METADATA_COMMIT_TIMEOUT);
    while (true) {
        Result<Mutex::Guard> locked = mutex.lock(fiber, deadline);
        if (!locked.is(ErrorCode::TIMED_OUT)) return locked;
        deadline = committed_at_ + METADATA_COMMIT_TIMEOUT;
        if (env_.clock.now() >= deadline)
            return make_error(ErrorCode::METADATA_READ_ONLY,
                              "an earlier change is not done: retry");
    }
}

Result<void> MetadataProposer::wait_for_earlier(Fiber& fiber, std::uint64_t term) {
    const MonoTime deadline = deadline_after(env_.clock, METADATA_COMMIT_TIMEOUT);
    while (true) {
        MORTAR_TRY(check_term(term));
        if (is_all_committed_and_synced()) return {};
        Result<void> woken = events_.wait(fiber, deadline);
        if (woken.ok()) continue;
        if (!woken.is(ErrorCode::TIMED_OUT)) return woken;
        MORTAR_SOMETIMES(true, "metadata is read-only: an earlier mutation is not committed");
        return make_error(ErrorCode::METADATA_READ_ONLY,
                          "an earlier change is not committed yet: retry");
    }
}

// OK: it is in the log. METADATA_READ_ONLY: it is not, even after a restart. MUTATION_FENCED: a restart will tell.
Result<MutationId> MetadataProposer::append(Fiber& fiber, std::uint64_t term, const Make& make) {
    const Mutex::Guard guard = MORTAR_TRY(lock_in_time(fiber, store_.mutex()));
    MORTAR_TRY(check_term(term));
    MORTAR_ASSERT(is_all_committed_and_synced());
    Mutation mutation;
    mutation.body = MORTAR_TRY(make(state_.catalog()));
    MORTAR_TRY(state_.catalog().validate(mutation.body));
    MORTAR_TRY(check_space(fiber, mutation.body));
    MORTAR_TRY(check_term(term));
    mutation.mutation_id = mutation_of(state_.end().last.next());
    mutation.leader_epoch = *leading_in_;
    mutation.timestamp_unix_ms = env_.clock.wall_unix_ms();
    MetadataRecord record(std::move(mutation));
    // Nobody has seen it before it is written: until then it can be taken back, and its number given to another.
    Result<void> written = store_.append(fiber, record);
    if (written.ok()) written = check_term(term);
    if (!written.ok()) return undo_append(fiber, written.error());
    state_.push(std::move(record));
    // Before this node syncs it, so that the others work meanwhile.
    events_.appended();
    syncer_.start_writing();
    return mutation_of(state_.end().last);
}

// All of the bytes may be there although the write failed. Nobody may be told "not executed" before they are durably gone.
Error MetadataProposer::undo_append(Fiber& fiber, const Error& cause) {
    env_.log.warn("metadata_write_failed", {{"reason", cause.to_string()}});
    const Result<void> undone = store_.undo_append(fiber);
    syncer_.reopen_if_failed();
    if (!undone.ok())
        return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: the disk failed");
    MORTAR_SOMETIMES(true, "metadata write was undone");
    if (cause.code == ErrorCode::METADATA_READ_ONLY) return cause;
    return make_error(ErrorCode::METADATA_READ_ONLY, cause.code == ErrorCode::NO_SPACE
                                                         ? "the disk is full; free some space"
                                                         : "the disk refused the write");
}

Result<MutationId> MetadataProposer::wait_committed(Fiber& fiber, std::uint64_t term,
                                                    MutationId mutation_id) {
    const MonoTime deadline = deadline_after(env_.clock, METADATA_COMMIT_TIMEOUT);
    while (true) {
        // In another term another mutation may have this number.
        if (term != term_)
            return make_error(ErrorCode::MUTATION_FENCED,
                              "outcome unknown: this node does not lead any more");
        if (state_.catalog().last_mutation() >= mutation_id) return mutation_id;
        if (status_.is_read_only())
            return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: the disk failed");
        const Result<void> woken = events_.wait(fiber, deadline);
        if (woken.ok()) continue;
        if (!woken.is(ErrorCode::TIMED_OUT)) return woken.error();
        MORTAR_SOMETIMES(true, "metadata mutation is not committed in time");
        return make_error(ErrorCode::MUTATION_FENCED,
                          "outcome unknown: it was not committed in time");
    }
}

}  // namespace mortar
