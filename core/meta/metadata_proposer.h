// MetadataProposer is the leader's side of the metadata log. It takes proposals one at a time, so that each is validated
// against everything that will be committed before it: it waits for the earlier ones, appends, and waits for the commit.
// Errors:   as MetadataLog::propose and begin_term.
// Suspends: propose, lock_out_proposals.
#pragma once

#include <functional>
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
    // Proposals wait for their turn as long as commits keep coming.
    void on_committed() { committed_at_ = env_.clock.now(); }
    // Waits for the proposals that came earlier.
    Result<Mutex::Guard> lock_out_proposals(Fiber& fiber) { return turn_.lock(fiber); }

  private:
    Result<void> check_term(std::uint64_t term) const;
    Result<void> check_space(Fiber& fiber, const MutationBody& body);
    bool is_all_committed_and_synced() const;
    Result<Mutex::Guard> lock_in_time(Fiber& fiber, Mutex& mutex);
    Result<void> wait_for_earlier(Fiber& fiber, std::uint64_t term);
    Result<MutationId> append(Fiber& fiber, std::uint64_t term, const Make& make);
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
    Mutex turn_;
    MonoTime committed_at_{};
};

}  // namespace mortar
