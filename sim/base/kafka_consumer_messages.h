// kafka_consumer_messages: the requests of groups with group.protocol=consumer, with their responses.
#pragma once

#include "sim/base/kafka_group_messages.h"

namespace mortar::sim::kafka_wire {

inline constexpr std::int16_t FENCED_MEMBER_EPOCH = 110;
inline constexpr std::int16_t UNRELEASED_INSTANCE_ID = 111;
inline constexpr std::int16_t UNSUPPORTED_ASSIGNOR = 112;
inline constexpr std::int16_t STALE_MEMBER_EPOCH = 113;
inline constexpr std::int16_t INVALID_REGULAR_EXPRESSION = 128;

struct ConsumerGroupHeartbeat {
    static constexpr Api API = {"ConsumerGroupHeartbeat", 68, 0, 1, 0, 0};
    static constexpr std::int32_t JOINS = 0;
    static constexpr std::int32_t LEAVES = -1;
    static constexpr std::int32_t PAUSES = -2;
    struct Response {
        std::int16_t error = 0;
        NullableString member_id = {};
        std::int32_t epoch = 0;
        std::int32_t interval_ms = 0;
        std::optional<Topics<std::int32_t>> assignment = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(error);
            io.unused<NullableString>(0);  // message
            std::int8_t presence = assignment ? 1 : -1;
            io(member_id, epoch, interval_ms, presence);
            if (presence < 0) return;
            io(assignment);
            io.tags();
        }
    };
    Membership member = {};  // its generation is the member epoch
    NullableString rack = {};
    std::int32_t rebalance_timeout_ms = -1;
    std::optional<std::vector<std::string>> topics = {};
    NullableString pattern = {};
    NullableString assignor = {};
    std::optional<Topics<std::int32_t>> owned = {};
    void code(Coder& io) {
        io(member.group, member.member_id, member.generation, member.instance_id, rack,
           rebalance_timeout_ms, topics);
        io.since(1, pattern);
        io(assignor, owned);
    }
};

struct ConsumerGroupDescribe {
    static constexpr Api API = {"ConsumerGroupDescribe", 69, 0, 1, 0, 0};
    struct Topic {
        std::string name_of_id = {};
        std::string name = {};
        std::vector<std::int32_t> partitions = {};
        void code(Coder& io) {
            io.topic(name_of_id);
            io(name, partitions);
        }
    };
    struct Member {
        std::string member_id = {};
        NullableString instance_id = {};
        NullableString rack = {};
        std::int32_t epoch = 0;
        std::string client_id = {};
        std::vector<std::string> topics = {};
        NullableString pattern = {};
        std::vector<Topic> owned = {};
        std::vector<Topic> target = {};
        bool is_modern = false;
        void code(Coder& io) {
            io(member_id, instance_id, rack, epoch, client_id);
            io.unused<std::string>(0);  // host
            io(topics, pattern, owned);
            io.tags();
            io(target);
            io.tags();
            io.since(1, is_modern);
        }
    };
    struct Group {
        std::int16_t error = 0;
        std::string name = {};
        std::string state = {};
        std::int32_t epoch = 0;
        std::int32_t target_epoch = 0;
        std::string assignor = {};
        std::vector<Member> members = {};
        std::int32_t operations = INT32_MIN;
        void code(Coder& io) {
            io(error);
            io.unused<NullableString>(0);  // message
            io(name, state, epoch, target_epoch, assignor, members, operations);
        }
    };
    struct Response {
        std::vector<Group> groups = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(groups);
        }
    };
    std::vector<std::string> groups = {};
    bool wants_operations = false;
    void code(Coder& io) { io(groups, wants_operations); }
};

}  // namespace mortar::sim::kafka_wire
