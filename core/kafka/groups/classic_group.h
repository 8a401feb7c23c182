// ClassicGroup is the state machine of one group in Kafka's classic protocol. The members compute the assignment themselves.
//
//   EMPTY --join--> PREPARING --all have joined--> COMPLETING --the assignment is stored--> STABLE
//                       ^---------- a member joins, leaves, expires or changes ----------------+
//
// Its owner calls on_saved once it has stored an assignment.
#pragma once

#include <functional>
#include <utility>

#include "core/kafka/groups/group_protocol.h"

namespace mortar::kafka {

class ClassicGroup final : public GroupProtocol {
  public:
    enum class State : std::uint8_t { EMPTY, PREPARING, COMPLETING, STABLE };

    ClassicGroup(Membership stored, std::size_t member_count_max, Duration initial_delay,
                 MonoTime now);

    Ticket<JoinGroupResponse> join(const JoinGroupRequest& request, const Joiner& joiner,
                                   MonoTime now);
    Ticket<SyncGroupResponse> sync(const SyncGroupRequest& request, MonoTime now);
    Code heartbeat(const MemberClaim& claim, MonoTime now) override;
    Code leave(const MemberName& name, MonoTime now) override;
    void expel(const std::vector<std::string>& member_ids, MonoTime now) override;
    void expel_if(const std::function<bool(const Member&)>& is_unwanted, MonoTime now);
    // It counts as a heartbeat.
    Code check_commit(const MemberClaim& claim, const Offsets& offsets, MonoTime now) override;

    MonoTime next_deadline() const override;
    void on_deadline(MonoTime now) override;
    void fail_waiting(Code code) override;
    void on_saved(std::int32_t generation, Code code, MonoTime now);

    State state() const { return state_; }
    const Membership& membership() const { return membership_; }

    ClassicGroup* classic() override { return this; }
    ByteVector record(std::string_view name, const StoredGroup* stored) const override;
    void assert_invariants() const override;
    bool is_empty() const override { return state_ == State::EMPTY; }
    bool is_unused() const override { return state_ == State::EMPTY && promised_ids_.empty(); }
    bool is_rebalancing() const override {
        return state_ == State::PREPARING || state_ == State::COMPLETING;
    }
    Summary summary() const override;
    std::vector<MemberView> view_members(const Catalog& catalog) const override;
    void visit_members(const MemberVisitor& visit) const override;
    Member* member_with_id(std::string_view member_id) override;
    TopicNames topics_of_member(std::string_view member_id) const override;
    TopicNames subscribed_topics() const override { return subscriptions_of(membership_); }
    std::size_t size_bytes() const override;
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
};

}  // namespace mortar::kafka
