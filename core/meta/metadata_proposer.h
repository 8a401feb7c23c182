// MetadataProposer is the leader's side of the metadata log. Each proposal is validated against everything that it depends on, so
// most wait for all earlier ones, append, and wait for the commit. Changes to the members of different groups do not depend on
// each other, and are pipelined: a failover changes every group.
// Errors:    as MetadataLog::propose and begin_term.
// Suspends:  what takes Fiber&.
// Invariant: this term's uncommitted mutations are a single one, or changes to the members of distinct groups.
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "core/meta/metadata_syncer.h"

namespace mortar {

class MetadataProposer {
  public:
    using Make = std::function<Result<MutationBody>(const Catalog& catalog)>;

    MetadataProposer(Env& env, MetadataState& state, const MetadataStatus& status,
                     MetadataEvents& events, MetadataStore& store, MetadataSyncer& syncer)
        : env_(env),
          state_(state),
          status_(status),
          events_(events),
          store_(store),
          syncer_(syncer) {}

    bool is_leading() const { return leading_in_.has_value(); }
    Result<void> begin_term(LeaderEpoch leader_epoch);
    void end_term();

    Result<MutationId> propose(Fiber& fiber, const Make& make);
    Result<MutationId> propose_for_group(Fiber& fiber, GroupId group_id, const Make& make);
    std::size_t window() const { return window_; }
    // Proposals wait for their turn as long as commits keep coming.
    void on_committed() { committed_at_ = env_.clock.now(); }
    // Waits until no earlier proposal uses the files.
    Result<Mutex::Guard> lock_out_proposals(Fiber& fiber) { return turn_.lock(fiber); }

  private:
    Result<void> check_term(std::uint64_t term) const;
    Result<void> check_space(Fiber& fiber, const MutationBody& body);
    std::uint64_t in_flight_count() const;
    Result<Mutex::Guard> lock_in_time(Fiber& fiber, Mutex& mutex);
    Result<MutationId> pipeline(Fiber& fiber, GroupId group_id, const Make& make);
    void adapt_window(Duration commit_time);
    bool has_spare_space(Fiber& fiber);
    Result<void> wait_for_earlier(Fiber& fiber, std::uint64_t term, std::size_t window);
    Result<MutationId> append(Fiber& fiber, std::uint64_t term, const Make& make);
    Result<MutationBody> make_valid(const Make& make) const;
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
    Mutex turn_;  // held until the commit, or by a pipelined proposal until its append
    std::map<GroupId, Mutex>
        group_turns_;  // of the groups that have a proposal; held until the commit
    // The last mutation that may be uncommitted although nobody holds a turn for it. Every proposal waits for it.
    Sequence unguarded_;
    std::size_t window_ = 1;
    MonoTime has_space_until_{};
    MonoTime committed_at_{};
};

}  // namespace mortar
