// MetadataProposer is the leader's side of the metadata log. Proposals take turns to be validated and appended, and then wait for
// their commits together (group commit). Each is validated against the projected catalog: the committed one after all mutations
// in flight. That is sound because the log commits a mutation only with all before it.
// Owns:      the projected catalog, from the first overlap until the term ends.
// Errors:    as MetadataLog::propose and begin_term.
// Suspends:  what takes Fiber&.
// Invariant: nothing is appended behind an uncommitted mutation that is of an earlier term, has timed out, raises the format,
//            or can take rights away.
#pragma once

#include <functional>
#include <optional>

#include "core/meta/metadata_syncer.h"

namespace mortar {

class MetadataProposer {
  public:
    using Make = std::function<Result<MutationBody>(const Catalog& projected)>;
    using Conflicts = std::function<bool(const Catalog& projected)>;

    MetadataProposer(Env& env, MetadataState& state, const MetadataStatus& status,
                     MetadataEvents& events, MetadataStore& store, MetadataSyncer& syncer)
        : env_(env),
          state_(state),
          status_(status),
          events_(events),
          store_(store),
          syncer_(syncer) {}

    bool is_leading() const { return leading_in_.has_value(); }
    std::optional<LeaderEpoch> leading_in() const { return leading_in_; }
    Result<void> begin_term(LeaderEpoch leader_epoch);
    void end_term();

    // conflicts may be empty.
    Result<MutationId> propose(Fiber& fiber, const Conflicts& conflicts, const Make& make);
    std::size_t window() const { return window_; }
    // Proposals wait for their turn as long as commits keep coming.
    void on_committed() { committed_at_ = env_.clock.now(); }
    // Waits until no earlier proposal uses the files.
    Result<Mutex::Guard> lock_out_proposals(Fiber& fiber) { return turn_.lock(fiber); }

  private:
    Result<void> check_term(std::uint64_t term) const;
    Result<void> check_space(Fiber& fiber, const MutationBody& body);
    std::uint64_t in_flight_count() const;
    Result<Mutex::Guard> take_turn(Fiber& fiber);
    Result<Mutex::Guard> lock_in_time(Fiber& fiber, Mutex& mutex, MonoTime since);
    Result<MutationId> append_and_commit(Fiber& fiber, const Conflicts& conflicts,
                                         const Make& make);
    Result<void> wait_for_place(Fiber& fiber, std::uint64_t term, const Conflicts& conflicts);
    Error confirm_refusal(Fiber& fiber, std::uint64_t term, Error refusal);
    const Catalog& projected();
    void adapt_window(Duration commit_time);
    bool has_spare_space(Fiber& fiber);
    Result<void> wait_for_earlier(Fiber& fiber, std::uint64_t term, std::size_t window);
    Result<MutationId> append(Fiber& fiber, std::uint64_t term, const Make& make);
    Result<MutationBody> make_valid(const Make& make);
    MetadataRecord next_record(MutationBody body) const;
    MutationId publish(MetadataRecord record);
    Error undo_append(Fiber& fiber, const Error& cause);
    Result<MutationId> wait_committed(Fiber& fiber, std::uint64_t term, MutationId mutation_id);

    Env& env_;
    MetadataState& state_;
    const MetadataStatus& status_;
    MetadataEvents& events_;
    MetadataStore& store_;
    MetadataSyncer& syncer_;
    std::uint64_t term_ = 0;  // counts begin_term and end_term
    std::optional<LeaderEpoch> leading_in_;
    Mutex next_;                        // held by the proposal that gets turn_ next
    Mutex turn_;                        // held until the append
    Sequence barrier_;                  // every proposal waits until this is committed
    std::optional<Catalog> projected_;  // as of the end of the log
    std::size_t proposal_count_ = 0;    // waiting or in flight
    std::size_t window_ = 1;
    Duration first_commit_time_{};  // of the latest mutation that had none in flight before it
    MonoTime has_space_until_{};
    MonoTime committed_at_{};
};

}  // namespace mortar
