// ModernGroup predicts what the coordinator of a group with group.protocol=consumer responds, and when it removes members.
// It uses nothing of core/kafka. No request waits for another, and every change outlasts the leader.
#pragma once

#include "sim/base/kafka_consumer_messages.h"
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
        std::optional<JoinGroup> classic;  // its last request, if it uses that protocol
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

    ConsumerGroupHeartbeat::Response beat(const ConsumerGroupHeartbeat& request,
                                          const Interest& interest, const Arrival& arrival);
    JoinGroup::Response join(const JoinGroup& request, const Arrival& arrival);
    using MaySee = std::function<bool(std::size_t token, const std::string& topic)>;
    SyncGroup::Response sync(const SyncGroup& request, MonoTime now, const MaySee& may_see);
    std::int16_t heartbeat(const Membership& claim, MonoTime now);
    std::int16_t leave(const LeaveGroup::Member& name);
    void learn_token(const std::string& member_id, std::size_t token);
    std::int16_t commit_error(const Membership& claim, int version,
                              const Partitions& partitions) const;
    std::int16_t fetch_error(const OffsetFetch::Asked& asked) const;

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
    ConsumerGroupDescribe::Group describe(const std::string& name) const;
    // Without those of deleted topics.
    Topics<std::int32_t> listed(const Partitions& partitions) const;

  private:
    std::string holder_of(const NullableString& instance_id) const;
    std::int16_t identify(const std::string& member_id, const NullableString& instance_id) const;
    std::int16_t beat_error(const ConsumerGroupHeartbeat& request) const;
    std::int16_t join_error(const JoinGroup& request) const;
    std::int16_t classic_error(const Membership& claim) const;
    bool has_room_for(const Membership& claim) const;
    Partitions existing(const Topics<std::int32_t>& topics) const;
    ByteVector classic_assignment(const JoinGroup& joined, const Partitions& partitions) const;
    bool is_free(const TopicPartition& partition) const;
    MonoTime deadline_of(const Member& member) const;
    std::string assignor() const;

    Member& seat(const Membership& claim, const Interest& interest, const NullableString& vote,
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
