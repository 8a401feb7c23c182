// The messages of groups with group.protocol=consumer (KIP-848).
#pragma once

#include "core/kafka/protocol/messages/groups.h"

namespace mortar::kafka {

// The member epochs that have a meaning of their own.
inline constexpr std::int32_t JOIN_EPOCH = 0;
inline constexpr std::int32_t LEAVE_EPOCH = -1;
inline constexpr std::int32_t AWAY_EPOCH = -2;  // a static member stops, and keeps its partitions

inline constexpr std::int32_t UNCHANGED_TIMEOUT = -1;

using PartitionsByTopic = std::vector<TopicResult<std::int32_t>>;

// A null field has not changed since the member's last heartbeat.
struct ConsumerGroupHeartbeatRequest {
    std::string_view group;
    MemberName member = {};
    std::int32_t member_epoch = JOIN_EPOCH;
    NullableString rack = {};
    std::int32_t rebalance_timeout_ms = UNCHANGED_TIMEOUT;
    std::optional<std::vector<std::string_view>> topics = {};
    NullableString pattern = {};
    NullableString assignor = {};
    std::optional<std::vector<TopicOf<std::int32_t>>> owned = {};

    void fields(auto& f) {
        f("GroupId", group);
        f("MemberId", member.member_id);
        f("MemberEpoch", member_epoch);
        f("InstanceId", member.instance_id);
        f("RackId", rack);
        f("RebalanceTimeoutMs", rebalance_timeout_ms);
        f("SubscribedTopicNames", topics);
        f("SubscribedTopicRegex", pattern, since(1));
        f("ServerAssignor", assignor);
        f.array("TopicPartitions", owned, [&](auto& topic) {
            f("TopicId", topic.id);
            f("Partitions", topic.partitions);
        });
    }
};

struct ConsumerGroupHeartbeatResponse {
    struct Assignment {
        PartitionsByTopic topics;

        void fields(auto& f) {
            f.array("TopicPartitions", topics, [&](auto& topic) {
                f("TopicId", topic.id);
                f("Partitions", topic.partitions);
            });
        }
    };
    Status status;
    std::optional<std::string> member_id = {};
    std::int32_t member_epoch = 0;
    std::int32_t interval_ms = 0;
    std::optional<Assignment> assignment = {};  // nothing: unchanged

    void fields(auto& f) {
        f.throttle_time();
        f.status(status);
        f("MemberId", member_id);
        f("MemberEpoch", member_epoch);
        f("HeartbeatIntervalMs", interval_ms);
        f.nullable_structure("Assignment", assignment);
    }
};

struct ConsumerGroupDescribeRequest {
    std::vector<std::string_view> groups;
    bool wants_operations = false;

    void fields(auto& f) {
        f("GroupIds", groups);
        f("IncludeAuthorizedOperations", wants_operations);
    }
};

struct ConsumerGroupDescribeResponse {
    enum class MemberType : std::int8_t { UNKNOWN = -1, CLASSIC = 0, CONSUMER = 1 };
    struct Assignment {
        PartitionsByTopic topics;

        void fields(auto& f) {
            f.array("TopicPartitions", topics, [&](auto& topic) {
                f("TopicId", topic.id);
                f("TopicName", topic.name);
                f("Partitions", topic.partitions);
            });
        }
    };
    struct Member {
        std::string member_id;
        std::optional<std::string> instance_id;
        std::optional<std::string> rack;
        std::int32_t member_epoch = 0;
        std::string client_id;
        std::string host;
        std::vector<std::string> topics;
        std::optional<std::string> pattern;
        Assignment assignment;
        Assignment target;
        MemberType type = MemberType::UNKNOWN;
    };
    struct Group {
        std::string name;
        Status status = {};
        std::string state = {};
        std::int32_t group_epoch = 0;
        std::int32_t assignment_epoch = 0;
        std::string assignor = {};
        std::vector<Member> members = {};
        std::int32_t operations = OPERATIONS_OMITTED;
    };
    std::vector<Group> groups;

    void fields(auto& f) {
        f.throttle_time();
        f.array("Groups", groups, [&](auto& group) {
            f.status(group.status);
            f("GroupId", group.name);
            f("GroupState", group.state);
            f("GroupEpoch", group.group_epoch);
            f("AssignmentEpoch", group.assignment_epoch);
            f("AssignorName", group.assignor);
            f.array("Members", group.members, [&](auto& member) {
                f("MemberId", member.member_id);
                f("InstanceId", member.instance_id);
                f("RackId", member.rack);
                f("MemberEpoch", member.member_epoch);
                f("ClientId", member.client_id);
                f("ClientHost", member.host);
                f("SubscribedTopicNames", member.topics);
                f("SubscribedTopicRegex", member.pattern);
                f.structure("Assignment", member.assignment);
                f.structure("TargetAssignment", member.target);
                f("MemberType", member.type, since(1));
            });
            f("AuthorizedOperations", group.operations);
        });
    }
};

}  // namespace mortar::kafka
