// kafka_messages: the requests and responses of Kafka's protocol that simulated clients send or checkers read.
// Shape:  a request names its API and the versions that its layout covers. Booleans are 8-bit integers.
// Source: the message definitions of Apache Kafka.
#pragma once

#include "sim/base/kafka_coder.h"

namespace mortar::sim::kafka_wire {

struct Api {
    std::int16_t key;
    std::int16_t version_min;
    std::int16_t version_max;
};

// Error codes.
inline constexpr std::int16_t UNKNOWN_SERVER_ERROR = -1;
inline constexpr std::int16_t NO_ERROR = 0;
inline constexpr std::int16_t OFFSET_OUT_OF_RANGE = 1;
inline constexpr std::int16_t UNKNOWN_TOPIC_OR_PARTITION = 3;
inline constexpr std::int16_t NOT_LEADER_OR_FOLLOWER = 6;
inline constexpr std::int16_t REQUEST_TIMED_OUT = 7;
inline constexpr std::int16_t NOT_ENOUGH_REPLICAS = 19;
inline constexpr std::int16_t ILLEGAL_GENERATION = 22;
inline constexpr std::int16_t UNKNOWN_MEMBER_ID = 25;
inline constexpr std::int16_t REBALANCE_IN_PROGRESS = 27;
inline constexpr std::int16_t TOPIC_ALREADY_EXISTS = 36;
inline constexpr std::int16_t OUT_OF_ORDER_SEQUENCE_NUMBER = 45;
inline constexpr std::int16_t KAFKA_STORAGE_ERROR = 56;
inline constexpr std::int16_t MEMBER_ID_REQUIRED = 79;
inline constexpr std::int16_t FENCED_INSTANCE_ID = 82;

inline bool is_produce_retried(std::int16_t error) {
    return error == UNKNOWN_TOPIC_OR_PARTITION || error == NOT_LEADER_OR_FOLLOWER ||
           error == REQUEST_TIMED_OUT || error == NOT_ENOUGH_REPLICAS ||
           error == KAFKA_STORAGE_ERROR;
}

// The special times of ListOffsets.
inline constexpr std::int64_t LATEST_TIME = -1;
inline constexpr std::int64_t EARLIEST_TIME = -2;

template <class Partition>
struct ByTopic {
    std::string name = {};
    std::vector<Partition> partitions = {};
    void code(Coder& io) { io(name, partitions); }
};
template <class Partition>
using Topics = std::vector<ByTopic<Partition>>;

// Continues the last topic if it has this name.
template <class Partition>
void add_partition(Topics<Partition>& topics, const std::string& name, Partition partition) {
    if (topics.empty() || topics.back().name != name) topics.push_back({name});
    topics.back().partitions.push_back(std::move(partition));
}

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

struct SaslHandshake {
    static constexpr Api API = {17, 1, 1};
    struct Response {
        std::int16_t error = 0;
        std::vector<std::string> mechanisms = {};
        void code(Coder& io) { io(error, mechanisms); }
    };
    std::string mechanism = "PLAIN";
    void code(Coder& io) { io(mechanism); }
};

struct SaslAuthenticate {
    static constexpr Api API = {36, 0, 1};
    struct Response {
        std::int16_t error = 0;
        void code(Coder& io) {
            io(error);
            io.unused<NullableString>(0);  // message
            io.unused<ByteVector>(0);      // challenge
            io.unused<std::int64_t>(1);    // session lifetime
        }
    };
    ByteVector credentials = {};
    void code(Coder& io) { io(credentials); }
};

struct Endpoint {
    std::int32_t node_id = -1;
    std::string host = {};
    std::int32_t port = 0;
    std::string address() const { return host + ":" + std::to_string(port); }
    void code(Coder& io) { io(node_id, host, port); }
};

struct Metadata {
    static constexpr Api API = {3, 4, 8};
    struct Broker {
        Endpoint endpoint = {};
        NullableString rack = {};
        void code(Coder& io) { io(endpoint, rack); }
    };
    struct Partition {
        std::int16_t error = 0;
        std::int32_t index = 0;
        std::int32_t leader = -1;
        void code(Coder& io) {
            io(error, index, leader);
            io.unused<std::int32_t>(7);               // leader epoch
            io.unused<std::vector<std::int32_t>>(0);  // replicas
            io.unused<std::vector<std::int32_t>>(0);  // in sync
            io.unused<std::vector<std::int32_t>>(5);  // offline
        }
    };
    struct Topic {
        std::int16_t error = 0;
        std::string name = {};
        std::int8_t is_internal = 0;
        std::vector<Partition> partitions = {};
        void code(Coder& io) {
            io(error, name, is_internal, partitions);
            io.unused<std::int32_t>(8);  // authorized operations
        }
    };
    struct Response {
        std::vector<Broker> brokers = {};
        NullableString cluster_id = {};
        std::int32_t controller = -1;
        std::vector<Topic> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(3);  // throttle time
            io(brokers, cluster_id, controller, topics);
            io.unused<std::int32_t>(8);  // authorized operations
        }
    };
    std::vector<std::string> topics = {};
    std::int8_t may_create = 0;
    void code(Coder& io) {
        io(topics, may_create);
        io.unused<std::int16_t>(8);  // two flags that ask for authorized operations
    }
};

struct CreateTopics {
    static constexpr Api API = {19, 0, 4};
    struct Placement {
        std::int32_t index = 0;
        std::vector<std::int32_t> brokers = {};
        void code(Coder& io) { io(index, brokers); }
    };
    struct Setting {
        std::string name = {};
        NullableString value = {};
        void code(Coder& io) { io(name, value); }
    };
    struct Topic {
        std::string name = {};
        std::int32_t partition_count = -1;
        std::int16_t replica_count = -1;
        std::vector<Placement> placements = {};
        std::vector<Setting> settings = {};
        void code(Coder& io) { io(name, partition_count, replica_count, placements, settings); }
    };
    struct Created {
        std::string name = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io(name, error);
            io.unused<NullableString>(1);  // message
        }
    };
    struct Response {
        std::vector<Created> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(2);  // throttle time
            io(topics);
        }
    };
    std::vector<Topic> topics = {};
    std::int32_t timeout_ms = 0;
    void code(Coder& io) {
        io(topics, timeout_ms);
        io.unused<std::int8_t>(1);  // validate only
    }
};

struct InitProducerId {
    static constexpr Api API = {22, 0, 1};
    struct Response {
        std::int16_t error = 0;
        std::int64_t producer_id = -1;
        std::int16_t producer_epoch = -1;
        void code(Coder& io) {
            io.unused<std::int32_t>(0);  // throttle time
            io(error, producer_id, producer_epoch);
        }
    };
    NullableString transactional_id = {};
    std::int32_t transaction_timeout_ms = INT32_MAX;
    void code(Coder& io) { io(transactional_id, transaction_timeout_ms); }
};

struct Produce {
    static constexpr Api API = {0, 3, 8};
    struct Partition {
        std::int32_t index = 0;
        ByteVector batches = {};
        void code(Coder& io) { io(index, batches); }
    };
    struct RecordError {
        std::int32_t index = 0;
        NullableString message = {};
        void code(Coder& io) { io(index, message); }
    };
    struct Stored {
        std::int32_t index = 0;
        std::int16_t error = 0;
        std::int64_t base_offset = -1;
        void code(Coder& io) {
            io(index, error, base_offset);
            io.unused<std::int64_t>(2, -1);  // append time
            io.unused<std::int64_t>(5);      // start offset
            io.unused<std::vector<RecordError>>(8);
            io.unused<NullableString>(8);  // message
        }
    };
    struct Response {
        Topics<Stored> topics = {};
        void code(Coder& io) {
            io(topics);
            io.unused<std::int32_t>(1);  // throttle time
        }
    };
    std::int16_t acks = -1;
    std::int32_t timeout_ms = 0;
    Topics<Partition> topics = {};
    void code(Coder& io) {
        io.unused<NullableString>(3);  // transactional id
        io(acks, timeout_ms, topics);
    }
};

struct Fetch {
    static constexpr Api API = {1, 4, 11};
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        std::int32_t bytes_max = 0;
        void code(Coder& io) {
            io(index);
            io.unused<std::int32_t>(9, -1);  // leader epoch
            io(offset);
            io.unused<std::int64_t>(5, -1);  // a follower's start offset
            io(bytes_max);
        }
    };
    struct Aborted {
        std::int64_t producer_id = 0;
        std::int64_t first_offset = 0;
        void code(Coder& io) { io(producer_id, first_offset); }
    };
    struct Fetched {
        std::int32_t index = 0;
        std::int16_t error = 0;
        std::int64_t high_watermark = -1;
        std::int64_t last_stable_offset = -1;
        ByteVector batches = {};
        void code(Coder& io) {
            io(index, error, high_watermark, last_stable_offset);
            io.unused<std::int64_t>(5);  // start offset
            io.unused<std::vector<Aborted>>(4);
            io.unused<std::int32_t>(11, -1);  // preferred replica
            io(batches);
        }
    };
    struct Response {
        std::int16_t error = 0;
        Topics<Fetched> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(1);  // throttle time
            io.since(7, error);
            io.unused<std::int32_t>(7);  // session id
            io(topics);
        }
    };
    std::int32_t wait_ms_max = 0;
    std::int32_t bytes_min = 1;
    std::int32_t bytes_max = 0;
    std::int8_t isolation_level = 0;
    Topics<Partition> topics = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0, -1);  // replica id
        io(wait_ms_max, bytes_min, bytes_max, isolation_level);
        io.unused<std::int32_t>(7);      // session id
        io.unused<std::int32_t>(7, -1);  // session epoch
        io(topics);
        io.unused<Topics<std::int32_t>>(7);  // removed from the session
        io.unused<std::string>(11);          // rack
    }
};

struct ListOffsets {
    static constexpr Api API = {2, 1, 5};
    struct Partition {
        std::int32_t index = 0;
        std::int64_t time = 0;
        void code(Coder& io) {
            io(index);
            io.unused<std::int32_t>(4, -1);  // leader epoch
            io(time);
        }
    };
    struct Listed {
        std::int32_t index = 0;
        std::int16_t error = 0;
        std::int64_t time = -1;
        std::int64_t offset = -1;
        void code(Coder& io) {
            io(index, error, time, offset);
            io.unused<std::int32_t>(4, -1);  // leader epoch
        }
    };
    struct Response {
        Topics<Listed> topics = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(2);  // throttle time
            io(topics);
        }
    };
    Topics<Partition> topics = {};
    void code(Coder& io) {
        io.unused<std::int32_t>(0, -1);  // replica id
        io.unused<std::int8_t>(2);       // isolation level
        io(topics);
    }
};

struct FindCoordinator {
    static constexpr Api API = {10, 0, 2};
    struct Response {
        std::int16_t error = 0;
        Endpoint coordinator = {};
        void code(Coder& io) {
            io.unused<std::int32_t>(1);  // throttle time
            io(error);
            io.unused<NullableString>(1);  // message
            io(coordinator);
        }
    };
    std::string group = {};
    void code(Coder& io) {
        io(group);
        io.unused<std::int8_t>(1);  // key type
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
    static constexpr Api API = {11, 0, 5};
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
        void code(Coder& io) {
            io.unused<std::int32_t>(2);  // throttle time
            io(error, generation, protocol, leader, member_id, members);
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
    }
};

// What consumers put into JoinGroup (topic names) and SyncGroup (partitions by topic), in version 0.
template <class Item>
struct ConsumerPayload {
    std::vector<Item> topics = {};
    void code(Coder& io) {
        io.unused<std::int16_t>(0);  // version
        io(topics);
        io.unused<ByteVector>(0);  // user data
    }
};
using Subscription = ConsumerPayload<std::string>;
using Assignment = ConsumerPayload<ByTopic<std::int32_t>>;

struct SyncGroup {
    static constexpr Api API = {14, 0, 3};
    struct Response {
        ErrorResponse head = {};
        ByteVector assignment = {};
        void code(Coder& io) { io(head, assignment); }
    };
    Membership member = {};
    std::vector<NamedBytes> assignments = {};  // by member id; only from the group's leader
    void code(Coder& io) {
        member.code_with(io, 3);
        io(assignments);
    }
};

struct Heartbeat {
    static constexpr Api API = {12, 0, 3};
    using Response = ErrorResponse;
    Membership member = {};
    void code(Coder& io) { member.code_with(io, 3); }
};

struct LeaveGroup {
    static constexpr Api API = {13, 0, 2};
    using Response = ErrorResponse;
    Membership member = {};
    void code(Coder& io) { io(member.group, member.member_id); }
};

struct OffsetCommit {
    static constexpr Api API = {8, 2, 7};
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        NullableString metadata = {};
        void code(Coder& io) {
            io(index, offset);
            io.unused<std::int32_t>(6, -1);  // leader epoch
            io(metadata);
        }
    };
    struct Committed {
        std::int32_t index = 0;
        std::int16_t error = 0;
        void code(Coder& io) { io(index, error); }
    };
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
    static constexpr Api API = {9, 1, 5};
    struct Committed {
        std::int32_t index = 0;
        std::int64_t offset = -1;
        NullableString metadata = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io(index, offset);
            io.unused<std::int32_t>(5, -1);  // leader epoch
            io(metadata, error);
        }
    };
    struct Response {
        Topics<Committed> topics = {};
        std::int16_t error = 0;
        void code(Coder& io) {
            io.unused<std::int32_t>(3);  // throttle time
            io(topics);
            io.since(2, error);
        }
    };
    std::string group = {};
    Topics<std::int32_t> topics = {};
    void code(Coder& io) { io(group, topics); }
};

// The frame of a request: length, header and body.
template <class Request>
ByteVector request_frame(Request request, std::int16_t version, std::int32_t correlation_id) {
    std::int32_t length = 0;
    std::int16_t key = Request::API.key;
    std::string client_id = "sim";
    ByteVector frame;
    Coder::writing(frame, version)(length, key, version, correlation_id, client_id, request);
    store_be(frame.data(), static_cast<std::uint32_t>(frame.size() - sizeof(length)));
    return frame;
}

}  // namespace mortar::sim::kafka_wire
