// The messages that commit, fetch and delete a group's offsets.
#pragma once

#include "core/kafka/protocol/messages/groups.h"

namespace mortar::kafka {

struct PartitionCode {
    std::int32_t index = 0;
    Code code = Code::NONE;

    void fields(auto& f) {
        f("PartitionIndex", index);
        f("ErrorCode", code);
    }
};

struct OffsetCommitRequest {
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        std::int32_t leader_epoch = NO_LEADER_EPOCH;
        std::string_view metadata = {};
    };
    MemberClaim claim;
    std::vector<TopicOf<Partition>> topics;

    void fields(auto& f) {
        f("GroupId", claim.group);
        f("GenerationIdOrMemberEpoch", claim.generation);
        claim.member.fields(f, since(7));
        f.ignored("RetentionTimeMs", std::int64_t{-1}, until(4));
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name, until(9));
            f("TopicId", topic.id, since(10));
            f.array("Partitions", topic.partitions, [&](auto& partition) {
                f("PartitionIndex", partition.index);
                f("CommittedOffset", partition.offset);
                f("CommittedLeaderEpoch", partition.leader_epoch, since(6));
                f("CommittedMetadata", partition.metadata, nullable());
            });
        });
    }
};

struct OffsetCommitResponse {
    std::vector<TopicResult<PartitionCode>> topics;

    void fields(auto& f) {
        f.throttle_time(since(3));
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name, until(9));
            f("TopicId", topic.id, since(10));
            f.array("Partitions", topic.partitions, [&](auto& partition) { partition.fields(f); });
        });
    }
};

struct OffsetFetchRequest {
    struct Group {
        std::string_view name;
        std::optional<std::vector<TopicOf<std::int32_t>>> topics;  // nothing: all
        NullableString member_id = {};
        std::int32_t member_epoch = -1;

        void fields(auto& f) {
            f("GroupId", name);
            f("MemberId", member_id, since(9));
            f("MemberEpoch", member_epoch, since(9));
            f.array("Topics", topics, nullable(2), [&](auto& topic) {
                f("Name", topic.name, until(9));
                f("TopicId", topic.id, since(10));
                f("PartitionIndexes", topic.partitions);
            });
        }
    };
    std::vector<Group> groups;
    bool requires_stable = false;

    void fields(auto& f) {
        if (f.version() < 8) only(groups).fields(f);
        f.array("Groups", groups, since(8), [&](auto& group) { group.fields(f); });
        f("RequireStable", requires_stable, since(7));
    }
};

struct OffsetFetchResponse {
    struct Partition {
        std::int32_t index = 0;
        Code code = Code::NONE;
        std::int64_t offset = -1;
        std::int32_t leader_epoch = NO_LEADER_EPOCH;
        std::string metadata = {};
    };
    struct Group {
        std::string name;
        Code code = Code::NONE;
        std::vector<TopicResult<Partition>> topics = {};

        void fields(auto& f) {
            f("GroupId", name, since(8));
            f.array("Topics", topics, [&](auto& topic) {
                f("Name", topic.name, until(9));
                f("TopicId", topic.id, since(10));
                f.array("Partitions", topic.partitions, [&](auto& partition) {
                    f("PartitionIndex", partition.index);
                    f("CommittedOffset", partition.offset);
                    f("CommittedLeaderEpoch", partition.leader_epoch, since(5));
                    f("Metadata", partition.metadata);
                    f("ErrorCode", partition.code);
                });
            });
            f("ErrorCode", code, since(2));
        }
    };
    std::vector<Group> groups;

    void fields(auto& f) {
        f.throttle_time(since(3));
        if (f.version() < 8) only(groups).fields(f);
        f.array("Groups", groups, since(8), [&](auto& group) { group.fields(f); });
    }
};

struct OffsetDeleteRequest {
    std::string_view group;
    std::vector<TopicOf<std::int32_t>> topics;

    void fields(auto& f) {
        f("GroupId", group);
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name);
            f.array("Partitions", topic.partitions,
                    [&](auto& index) { f("PartitionIndex", index); });
        });
    }
};

struct OffsetDeleteResponse {
    Code code = Code::NONE;
    std::vector<TopicResult<PartitionCode>> topics = {};

    void fields(auto& f) {
        f("ErrorCode", code);
        f.throttle_time();
        f.array("Topics", topics, [&](auto& topic) {
            f("Name", topic.name);
            f.array("Partitions", topic.partitions, [&](auto& partition) { partition.fields(f); });
        });
    }
};

}  // namespace mortar::kafka
