// ConsumerGroup is the state machine of one group in Kafka's classic protocol. The members compute the assignment themselves.
//
//   EMPTY --join--> PREPARING --all have joined--> COMPLETING --the assignment is stored--> STABLE
//                       ^---------- a member joins, leaves, expires or changes ----------------+
//
// It does no I/O. When take_unsaved says so, its owner stores the membership and then calls on_saved.
#pragma once

#include <functional>
#include <utility>

#include "core/kafka/membership.h"

namespace mortar::kafka {

// Of one group's members with their subscriptions and assignments. They are stored in one record.
inline constexpr std::size_t GROUP_BYTES_MAX = 8u << 20;
inline constexpr std::size_t MEMBER_PROTOCOL_COUNT_MAX = 32;

class ConsumerGroup {
  public:
    enum class State : std::uint8_t { EMPTY, PREPARING, COMPLETING, STABLE };
    struct Joiner {
        std::string new_member_id;  // used only if it has none
        std::string_view client_id = {};
        std::string_view host = {};
        bool takes_id_first = false;  // it expects MEMBER_ID_REQUIRED, and then joins again
        std::shared_ptr<const Permissions> permissions = nullptr;
        bool can_skip_assignment = false;
    };

    ConsumerGroup(Membership stored, std::size_t member_count_max, Duration initial_delay,
                  MonoTime now);

    Ticket<JoinGroupResponse> join(const JoinGroupRequest& request, const Joiner& joiner,
                                   MonoTime now);
    Ticket<SyncGroupResponse> sync(const SyncGroupRequest& request, MonoTime now);
    Code heartbeat(const MemberClaim& claim, MonoTime now);
    Code leave(const MemberName& name, MonoTime now);
    void expel_if(const std::function<bool(const Member&)>& is_unwanted, MonoTime now);
    // May this client commit offsets? It counts as a heartbeat.
    Code check_commit(const MemberClaim& claim, MonoTime now);

    // A heartbeat only moves it back.
    MonoTime next_deadline() const;
    void on_deadline(MonoTime now);
    void fail_waiting(Code code);

    bool take_unsaved() { return std::exchange(is_unsaved_, false); }
    void on_saved(std::int32_t generation, Code code, MonoTime now);

    State state() const { return state_; }
    bool is_rebalancing() const {
        return state_ == State::PREPARING || state_ == State::COMPLETING;
    }
    // They hold between any two calls.
    void assert_invariants() const;
    // As Kafka names it.
    std::string_view state_name() const;
    const Membership& membership() const { return membership_; }
    // No member, and none that is about to join.
    bool is_unused() const { return state_ == State::EMPTY && promised_ids_.empty(); }
    std::size_t size_bytes() const;
    // About what the request would add to that.
    std::size_t growth_bytes(const JoinGroupRequest& request, const Joiner& joiner) const;
    std::size_t growth_bytes(const SyncGroupRequest& request) const;

  private:
    using Members = decltype(Membership::members);

    Code check_member(const MemberName& name) const;
    Code check_claim(const MemberClaim& claim) const;
    Members::const_iterator find_instance(std::string_view instance_id) const;
    Code check_joiner(const JoinGroupRequest& request, std::string_view replaced_id) const;
    Ticket<JoinGroupResponse> join_new(const JoinGroupRequest& request, const Joiner& joiner,
                                       MonoTime now);
    Ticket<JoinGroupResponse> join_again(const JoinGroupRequest& request, const Joiner& joiner,
                                         MonoTime now);
    Ticket<JoinGroupResponse> replace_instance(const std::string& old_id,
                                               const JoinGroupRequest& request,
                                               const Joiner& joiner, MonoTime now);
    Ticket<JoinGroupResponse> await_rebalance(Member& member, MonoTime now);
    JoinGroupResponse join_result(const std::string& member_id) const;
    SyncGroupResponse sync_result(const Member& member) const;
    std::string choose_protocol() const;

    // The only place that changes the state.
    void enter(State next, MonoTime now);
    void start_rebalance(MonoTime now);
    void try_to_complete_join(MonoTime now);
    void start_generation(MonoTime now);
    MonoTime rebalance_deadline(MonoTime now) const;
    template <class Predicate>
    bool remove_members(const Predicate& is_gone);

    Membership membership_;
    State state_;
    std::size_t member_count_max_;
    // An empty group waits this long after each new member. Clients rely on it: kafka-python joins before it has the metadata
    // to assign with, and can stall in the rebalance that corrects this.
    Duration initial_delay_;
    std::optional<MonoTime> delayed_until_;  // only in PREPARING
    // Given out with MEMBER_ID_REQUIRED, and when each lapses.
    std::map<std::string, MonoTime, std::less<>> promised_ids_;
    MonoTime phase_deadline_ = NEVER;  // of PREPARING and COMPLETING
    bool has_assignment_ = false;      // in COMPLETING: it is being stored
    bool is_unsaved_ = false;
};

}  // namespace mortar::kafka
