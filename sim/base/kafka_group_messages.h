// kafka_group_messages: the Kafka requests about groups and their offsets, with their responses.
#pragma once

#include "sim/base/kafka_api.h"

namespace mortar::sim::kafka_wire {

struct NamedBytes {
    std::string name = {};
    ByteVector bytes = {};
    bool operator==(const NamedBytes&) const = default;
    void code(Coder& io) { io(name, bytes); }
};

struct ErrorResponse {
    std::int16_t error = 0;
    void code(Coder& io) {
        io.unused<std::int32_t>(1);  // throttle time
        io(error);
    }
};

struct FindCoordinator {
    static constexpr Api API = {"FindCoordinator", 10, 0, 6, 3};
    struct Found {
        std::string group = {};
        std::int16_t error = 0;
        Endpoint coordinator = {};
        void code(Coder& io) {
            io.since(4, group, coordinator);
            io(error);
            io.unused<NullableString>(1);  // message
            if (io.version() < 4) io(coordinator);
        }
    };
    struct Response {
        std::vector<Found> groups = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(1);  // throttle time
            io.batch(4, groups);
        }
    };
    std::vector<std::string> groups = {};
    std::int8_t key_type = 0;
    void code(Coder& io) {
        io.since(4, key_type);
        io.batch(4, groups);
        if (io.version() < 4) io.since(1, key_type);
    }
};

// How a member names itself in a request.
struct Membership {
    std::string group = {};
    std::int32_t generation = -1;
    std::string member_id = {};
    NullableString instance_id = {};  // of a static member

    void code_with(Coder& io, int instance_id_since) {
        io(group, generation, member_id);
        io.since(instance_id_since, instance_id);
    }
};

struct JoinGroup {
    static constexpr Api API = {"JoinGroup", 11, 0, 9, 6};
    struct Member {
        std::string member_id = {};
        NullableString instance_id = {};
        ByteVector subscription = {};
        void code(Coder& io) {
            io(member_id);
            io.since(5, instance_id);
            io(subscription);
        }
    };
    struct Response {
        std::int16_t error = 0;
        std::int32_t generation = -1;
        std::string protocol = {};
        std::string leader = {};
        std::string member_id = {};
        std::vector<Member> members = {};
        NullableString protocol_type = {};
        bool skips_assignment = false;
        void code(Coder& io) {
            io.unused<std::int32_t>(2);  // throttle time
            io(error, generation);
            io.since(7, protocol_type);
            if (io.version() < 7) io(protocol);
            if (io.version() >= 7) io.empty_as_null(protocol);
            io(leader);
            io.since(9, skips_assignment);
            io(member_id, members);
        }
    };
    Membership member = {};
    std::int32_t session_timeout_ms = 0;
    std::int32_t rebalance_timeout_ms = 0;
    std::string protocol_type = "consumer";
    std::vector<NamedBytes> protocols = {};
    void code(Coder& io) {
        io(member.group, session_timeout_ms);
        io.since(1, rebalance_timeout_ms);
        io(member.member_id);
        io.since(5, member.instance_id);
        io(protocol_type, protocols);
        io.unused<NullableString>(8);  // reason
    }
};

// What consumers put into JoinGroup and SyncGroup, in version 0 or 1.
struct Subscription {
    std::vector<std::string> topics = {};
    ByteVector user_data = {};
    std::int16_t version = 0;
    Topics<std::int32_t> owned = {};
    void code(Coder& io) {
        io(version, topics, user_data);
        if (version >= 1) io(owned);
    }
};
struct Assignment {
    Topics<std::int32_t> topics = {};
    ByteVector user_data = {};
    std::int16_t version = 0;
    void code(Coder& io) { io(version, topics, user_data); }
};

struct SyncGroup {
    static constexpr Api API = {"SyncGroup", 14, 0, 5, 4};
    struct Response {
        ErrorResponse head = {};
        ByteVector assignment = {};
        NullableString protocol_type = {};
        NullableString protocol = {};
        void code(Coder& io) {
            io(head);
            io.since(5, protocol_type, protocol);
            io(assignment);
        }
    };
    Membership member = {};
    std::vector<NamedBytes> assignments = {};  // by member id; only from the group's leader
    NullableString protocol_type = {};
    NullableString protocol = {};
    void code(Coder& io) {
        member.code_with(io, 3);
        io.since(5, protocol_type, protocol);
        io(assignments);
    }
};

struct Heartbeat {
    static constexpr Api API = {"Heartbeat", 12, 0, 4, 4};
    using Response = ErrorResponse;
    Membership member = {};
    void code(Coder& io) { member.code_with(io, 3); }
};

struct LeaveGroup {
    static constexpr Api API = {"LeaveGroup", 13, 0, 5, 4};
    struct Member {
        std::string member_id = {};
        NullableString instance_id = {};
        void code(Coder& io) {
            io(member_id);
            io.since(3, instance_id);
            io.unused<NullableString>(5);  // reason
        }
    };
    struct Left {
        std::string member_id = {};
        NullableString instance_id = {};
        std::int16_t error = 0;
        void code(Coder& io) { io(member_id, instance_id, error); }
    };
    struct Response {
        ErrorResponse head = {};
        std::vector<Left> members = {};
        void code(Coder& io) {
            io(head);
            io.since(3, members);
        }
    };
    std::string group = {};
    std::vector<Member> members = {};
    void code(Coder& io) {
        io(group);
        io.batch(3, members);
    }
};

struct OffsetCommit {
    static constexpr Api API = {"OffsetCommit", 8, 2, 10, 8, 10};
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        NullableString metadata = {};
        std::int32_t leader_epoch = -1;
        void code(Coder& io) {
            io(index, offset);
            io.since(6, leader_epoch);
            io(metadata);
        }
    };
    using Committed = PartitionError;
    struct Response {
        Topics<Committed> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(3);  // throttle time
            io(topics);
        }
    };
    Membership member = {};
    Topics<Partition> topics = {};
    void code(Coder& io) {
        member.code_with(io, 7);
        if (io.version() <= 4) io.unused<std::int64_t>(2, -1);  // retention time
        io(topics);
    }
};

struct OffsetFetch {
    static constexpr Api API = {"OffsetFetch", 9, 1, 10, 6, 10};
    struct Asked {
        std::string group = {};
        std::optional<Topics<std::int32_t>> topics = {};
        NullableString member_id = {};
        std::int32_t epoch = -1;
        void code(Coder& io) {
            io(group);
            io.since(9, member_id, epoch);
            io(topics);
        }
    };
    struct Committed {
        std::int32_t index = 0;
        std::int64_t offset = -1;
        NullableString metadata = "";
        std::int16_t error = 0;
        std::int32_t leader_epoch = -1;
        void code(Coder& io) {
            io(index, offset);
            io.since(5, leader_epoch);
            io(metadata, error);
        }
    };
    struct Group {
        std::string group = {};
        Topics<Committed> topics = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io.since(8, group);
            io(topics);
            io.since(2, error);
        }
    };
    struct Response {
        std::vector<Group> groups = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(3);  // throttle time
            io.batch(8, groups);
        }
    };
    std::vector<Asked> groups = {};
    bool requires_stable = false;
    void code(Coder& io) {
        io.batch(8, groups);
        io.since(7, requires_stable);
    }
};

struct OffsetDelete {
    static constexpr Api API = {"OffsetDelete", 47, 0, 0};
    struct Response {
        std::int16_t error = 0;
        Topics<PartitionError> topics = {};
        void code(Coder& io) {
            io(error);
            io.unused<std::int32_t>(0);  // throttle time
            io(topics);
        }
    };
    std::string group = {};
    Topics<std::int32_t> topics = {};
    void code(Coder& io) { io(group, topics); }
};

struct DescribeGroups {
    static constexpr Api API = {"DescribeGroups", 15, 0, 6, 5};
    struct Member {
        std::string member_id = {};
        NullableString instance_id = {};
        std::string client_id = {};
        ByteVector subscription = {};
        ByteVector assignment = {};
        void code(Coder& io) {
            io(member_id);
            io.since(4, instance_id);
            io(client_id);
            io.unused<std::string>(0);  // host
            io(subscription, assignment);
        }
    };
    struct Group {
        std::int16_t error = 0;
        std::string name = {};
        std::string state = {};
        std::string protocol_type = {};
        std::string protocol = {};
        std::vector<Member> members = {};
        std::int32_t operations = INT32_MIN;
        void code(Coder& io) {
            io(error);
            io.unused<NullableString>(6);  // message
            io(name, state, protocol_type, protocol, members);
            io.since(3, operations);
        }
    };
    struct Response {
        std::vector<Group> groups = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(1);  // throttle time
            io(groups);
        }
    };
    std::vector<std::string> groups = {};
    bool wants_operations = false;
    void code(Coder& io) {
        io(groups);
        io.since(3, wants_operations);
    }
};

struct ListGroups {
    static constexpr Api API = {"ListGroups", 16, 0, 5, 3};
    struct Group {
        std::string name = {};
        std::string protocol_type = {};
        std::string state = {};
        std::string type = "classic";
        void code(Coder& io) {
            io(name, protocol_type);
            io.since(4, state);
            io.since(5, type);
        }
    };
    struct Response {
        ErrorResponse head = {};
        std::vector<Group> groups = {};
        void code(Coder& io) { io(head, groups); }
    };
    std::vector<std::string> states = {};
    std::vector<std::string> types = {};
    void code(Coder& io) {
        io.since(4, states);
        io.since(5, types);
    }
};

struct DeleteGroups {
    static constexpr Api API = {"DeleteGroups", 42, 0, 3, 2};
    struct Deleted {
        std::string name = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io(name, error);
            io.unused<NullableString>(3);  // message
        }
    };
    struct Response {
        std::vector<Deleted> groups = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(groups);
        }
    };
    std::vector<std::string> groups = {};
    void code(Coder& io) { io(groups); }
};

}  // namespace mortar::sim::kafka_wire
