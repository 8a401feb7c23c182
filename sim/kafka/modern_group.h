// ModernGroup predicts what the coordinator of a group with group.protocol=consumer responds, and when it removes members.
// It shares no logic with core/kafka. No request waits for another, and every change outlasts the leader.
#pragma once

#include "sim/base/kafka_codec.h"
#include "sim/kafka/classic_group.h"
#include "sim/kafka/target_rules.h"

namespace mortar::sim::kafka_wire {

class ModernGroup {
  public:
    // Zero if the topic does not exist.
    using PartitionCounter = std::function<std::int32_t(const std::string& topic)>;
    struct Interest {
        Names names = {};
        std::string pattern = {};
        Names matches = {};  // at the member's last heartbeat

        Names topics() const;
        bool operator==(const Interest&) const = default;
    };
    struct Member {
        std::optional<JoinGroupRequest> classic;  // its last request, if it uses that protocol
        NullableString instance_id;
        NullableString rack;
        NullableString assignor;
        Interest interest;
        std::size_t token = 0;
        // With which it last joined or changed its interest. Nothing if this leader does not know it.
        std::optional<std::size_t> admitted_as;
        std::int32_t epoch = 0;
        std::int32_t previous_epoch = 0;
        Partitions assigned;
        Partitions revoked;
        Partitions target;
        std::map<TopicPartition, std::int32_t> granted_in;  // the epoch
        std::optional<Partitions> told;                     // by this leader
        Duration rebalance_timeout;
        MonoTime heard_at;
        MonoTime overdue_at = NEVER;

        Partitions owned() const;
    };
    using Arrival = ClassicGroup::Arrival;

    ModernGroup(GroupRules rules, PartitionCounter counter)
        : rules_(rules), partition_count_(std::move(counter)) {}

    // False if the broker must refuse to.
    bool take_over(const ClassicGroup::Generation& classic, MonoTime now);
    std::optional<ClassicGroup::Generation> hand_back() const;

    ConsumerGroupHeartbeatResponse beat(const ConsumerGroupHeartbeatRequest& request,
                                        const Interest& interest, const Arrival& arrival);
    JoinGroupResponse join(const JoinGroupRequest& request, const Arrival& arrival);
    using MaySee = std::function<bool(std::size_t token, const std::string& topic)>;
    SyncGroupResponse sync(const SyncGroupRequest& request, MonoTime now, const MaySee& may_see);
    Code heartbeat(const MemberClaim& claim, MonoTime now);
    Code leave(const MemberName& name);
    void learn_token(const std::string& member_id, std::size_t token);
    Code commit_error(const MemberClaim& claim, int version, const Partitions& partitions) const;
    Code fetch_error(const OffsetFetchRequest::Group& asked) const;

    MonoTime next_deadline() const;
    void reach_deadline();
    // A classic member whose removal is so near that of another that either may come first.
    NullableString member_in_race(Duration margin) const;
    void reload(MonoTime now);
    // Members still hold its partitions, under a name that no topic has.
    void on_topic_deleted(const std::string& topic, const std::string& tombstone);

    const std::map<std::string, Member>& members() const { return members_; }
    Names subscriptions() const;
    std::string state() const;
    ConsumerGroupDescribeResponse::Group describe(const std::string& name) const;
    // Without those of deleted topics.
    Topics<std::int32_t> listed(const Partitions& partitions) const;

  private:
    std::string holder_of(const NullableString& instance_id) const;
    Code identify(const std::string& member_id, const NullableString& instance_id) const;
    Code beat_error(const ConsumerGroupHeartbeatRequest& request) const;
    Code join_error(const JoinGroupRequest& request) const;
    Code classic_error(const MemberClaim& claim) const;
    bool has_room_for(const MemberClaim& claim) const;
    Partitions existing(const Topics<std::int32_t>& topics) const;
    ByteVector classic_assignment(const JoinGroupRequest& joined,
                                  const Partitions& partitions) const;
    bool is_free(const TopicPartition& partition) const;
    MonoTime deadline_of(const Member& member) const;
    std::string assignor() const;

    Member& seat(const MemberClaim& claim, const Interest& interest, const NullableString& vote,
                 const Arrival& arrival);
    void update_targets(bool has_changed);
    void advance(Member& member, const std::optional<Partitions>& reported,
                 std::int32_t claimed_epoch, MonoTime now);

    GroupRules rules_;
    PartitionCounter partition_count_;
    std::int32_t epoch_ = 1;
    std::int32_t target_epoch_ = 1;
    bool was_classic_ = false;
    std::map<std::string, Member> members_;
};

}  // namespace mortar::sim::kafka_wire
