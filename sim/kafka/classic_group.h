// ClassicGroup predicts what the coordinator of one Kafka group responds, and when. It shares no logic with core/kafka.
// Shape: JoinGroup and SyncGroup may wait, so their responses go to an outbox. Where Kafka may choose freely, among leaders
//        and among protocols with equal votes, the first in alphabetical order wins.
#pragma once

#include <functional>
#include <set>

#include "core/env/clock.h"
#include "sim/base/kafka_codec.h"

namespace mortar::sim::kafka_wire {

using RequestId = std::uint64_t;  // from 1

struct GroupRules {
    Duration initial_delay = {};
    std::size_t member_count_max = 0;
    // With group.protocol=consumer.
    Duration session_timeout = seconds(45);
    Duration heartbeat_interval = seconds(5);
};

// The responses that are due.
struct GroupOutbox {
    std::map<RequestId, JoinGroupResponse> joins;
    std::map<RequestId, SyncGroupResponse> syncs;
};

// Empty unless it is a consumer's.
std::set<std::string> topics_in(const JoinGroupRequest& request);

class ClassicGroup {
  public:
    enum class Phase : std::uint8_t { EMPTY, JOINING, SYNCING, STABLE };
    struct Member {
        JoinGroupRequest request;  // its last that was accepted
        std::size_t token = 0;     // with which it joined this leader; 0 has all rights
        ByteVector assignment;
        MonoTime heard_at;
        RequestId waiting = 0;      // a JoinGroup while JOINING, a SyncGroup while SYNCING
        bool is_identified = true;  // this leader knows its token

        MonoTime expiry() const;
        // Nothing if it does not support the protocol.
        std::optional<ByteVector> subscription(const std::string& protocol) const;
    };
    struct Generation {
        std::int32_t number = 0;
        std::string protocol_type;
        std::string protocol;
        std::string leader;
        std::map<std::string, Member> members;
    };
    struct Arrival {
        RequestId id = 0;
        int version = 0;
        MonoTime at;
        std::size_t token = 0;
        std::string new_member_id = {};  // which the broker has chosen, if the request needs one
    };

    ClassicGroup(GroupRules rules, GroupOutbox& outbox) : rules_(rules), outbox_(outbox) {}

    void join(const JoinGroupRequest& request, const Arrival& arrival);
    void sync(const SyncGroupRequest& request, const Arrival& arrival);
    Code heartbeat(const MemberClaim& claim, MonoTime now);
    Code admit_commit(const MemberClaim& claim, MonoTime now);
    Code leave(const MemberName& name, MonoTime now);
    // A new leader takes a member's token from its first request.
    void learn_token(const std::string& member_id, std::size_t token);
    void expel_if(const std::function<bool(const Member&)>& is_unwanted, MonoTime now);

    MonoTime next_deadline() const;
    void reach_deadline();
    // A member whose session ends so near the end of the phase that either may come first.
    NullableString member_in_race(Duration margin) const;
    // A new leader goes on from the last generation that was stored.
    void reload(MonoTime now);
    // The group changes its protocol. Those that wait must join again.
    void replace(const Generation& next, MonoTime now);

    Phase phase() const { return phase_; }
    const Generation& current() const { return current_; }
    const std::map<std::string, MonoTime>& invited() const { return invited_; }
    bool is_stored() const { return stored_.has_value(); }
    DescribeGroupsResponse::Group describe(const std::string& name) const;

  private:
    Code identify(const std::string& member_id, const NullableString& instance_id) const;
    // Empty if there is none.
    std::string holder_of(const NullableString& instance_id) const;
    Code join_error(const JoinGroupRequest& request) const;
    bool all_support(const std::string& protocol) const;
    std::string elect_protocol() const;
    JoinGroupResponse welcome(const std::string& member_id) const;
    SyncGroupResponse share_of(const Member& member) const;
    void resume_instance(const std::string& old_id, const Arrival& arrival);
    void refuse_waiting(Member& member, Code error);
    bool remove_if(const std::function<bool(const Member&)>& is_gone);
    void resume_stored(MonoTime now);
    void enter(Phase phase, MonoTime now);
    void begin_rebalance(MonoTime now);
    void try_to_end_joining(MonoTime now);

    GroupRules rules_;
    GroupOutbox& outbox_;
    Phase phase_ = Phase::EMPTY;
    Generation current_;
    std::optional<Generation> stored_;
    std::map<std::string, MonoTime>
        invited_;  // ids given with MEMBER_ID_REQUIRED, and their expiry
    MonoTime phase_ends_at_ = NEVER;
    MonoTime delay_ends_at_ = NEVER;  // of the first rebalance
};

}  // namespace mortar::sim::kafka_wire
