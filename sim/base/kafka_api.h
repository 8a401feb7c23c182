// kafka_api: what all Kafka messages of the simulator share: versions, error codes, lists of partitions, and the request frame.
// Source: the message definitions of Apache Kafka.
#pragma once

#include "sim/base/kafka_coder.h"

namespace mortar::sim::kafka_wire {

struct Api {
    const char* name;
    std::int16_t key;
    std::int16_t version_min;
    std::int16_t version_max;
    std::int16_t flexible_since = INT16_MAX;
    std::int16_t topic_ids_since = INT16_MAX;

    Encoding encoding(int version, const TopicIds& ids) const {
        return {version, version >= flexible_since, version >= topic_ids_since ? &ids : nullptr};
    }
};

// Error codes.
inline constexpr std::int16_t UNKNOWN_SERVER_ERROR = -1;
inline constexpr std::int16_t NO_ERROR = 0;
inline constexpr std::int16_t OFFSET_OUT_OF_RANGE = 1;
inline constexpr std::int16_t CORRUPT_MESSAGE = 2;
inline constexpr std::int16_t UNKNOWN_TOPIC_OR_PARTITION = 3;
inline constexpr std::int16_t LEADER_NOT_AVAILABLE = 5;
inline constexpr std::int16_t NOT_LEADER_OR_FOLLOWER = 6;
inline constexpr std::int16_t REQUEST_TIMED_OUT = 7;
inline constexpr std::int16_t MESSAGE_TOO_LARGE = 10;
inline constexpr std::int16_t OFFSET_METADATA_TOO_LARGE = 12;
inline constexpr std::int16_t COORDINATOR_LOAD_IN_PROGRESS = 14;
inline constexpr std::int16_t COORDINATOR_NOT_AVAILABLE = 15;
inline constexpr std::int16_t NOT_COORDINATOR = 16;
inline constexpr std::int16_t INVALID_TOPIC_EXCEPTION = 17;
inline constexpr std::int16_t NOT_ENOUGH_REPLICAS = 19;
inline constexpr std::int16_t NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20;
inline constexpr std::int16_t INVALID_REQUIRED_ACKS = 21;
inline constexpr std::int16_t ILLEGAL_GENERATION = 22;
inline constexpr std::int16_t INCONSISTENT_GROUP_PROTOCOL = 23;
inline constexpr std::int16_t INVALID_GROUP_ID = 24;
inline constexpr std::int16_t UNKNOWN_MEMBER_ID = 25;
inline constexpr std::int16_t INVALID_SESSION_TIMEOUT = 26;
inline constexpr std::int16_t REBALANCE_IN_PROGRESS = 27;
inline constexpr std::int16_t INVALID_COMMIT_OFFSET_SIZE = 28;
inline constexpr std::int16_t TOPIC_AUTHORIZATION_FAILED = 29;
inline constexpr std::int16_t GROUP_AUTHORIZATION_FAILED = 30;
inline constexpr std::int16_t CLUSTER_AUTHORIZATION_FAILED = 31;
inline constexpr std::int16_t INVALID_TIMESTAMP = 32;
inline constexpr std::int16_t UNSUPPORTED_SASL_MECHANISM = 33;
inline constexpr std::int16_t ILLEGAL_SASL_STATE = 34;
inline constexpr std::int16_t UNSUPPORTED_VERSION = 35;
inline constexpr std::int16_t TOPIC_ALREADY_EXISTS = 36;
inline constexpr std::int16_t INVALID_PARTITIONS = 37;
inline constexpr std::int16_t INVALID_REPLICATION_FACTOR = 38;
inline constexpr std::int16_t INVALID_REPLICA_ASSIGNMENT = 39;
inline constexpr std::int16_t INVALID_CONFIG = 40;
inline constexpr std::int16_t NOT_CONTROLLER = 41;
inline constexpr std::int16_t INVALID_REQUEST = 42;
inline constexpr std::int16_t UNSUPPORTED_FOR_MESSAGE_FORMAT = 43;
inline constexpr std::int16_t POLICY_VIOLATION = 44;
inline constexpr std::int16_t OUT_OF_ORDER_SEQUENCE_NUMBER = 45;
inline constexpr std::int16_t INVALID_PRODUCER_EPOCH = 47;
inline constexpr std::int16_t INVALID_TXN_STATE = 48;
inline constexpr std::int16_t INVALID_PRODUCER_ID_MAPPING = 49;
inline constexpr std::int16_t INVALID_TRANSACTION_TIMEOUT = 50;
inline constexpr std::int16_t CONCURRENT_TRANSACTIONS = 51;
inline constexpr std::int16_t TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53;
inline constexpr std::int16_t OPERATION_NOT_ATTEMPTED = 55;
inline constexpr std::int16_t KAFKA_STORAGE_ERROR = 56;
inline constexpr std::int16_t SASL_AUTHENTICATION_FAILED = 58;
inline constexpr std::int16_t NON_EMPTY_GROUP = 68;
inline constexpr std::int16_t GROUP_ID_NOT_FOUND = 69;
inline constexpr std::int16_t FETCH_SESSION_ID_NOT_FOUND = 70;
inline constexpr std::int16_t INVALID_FETCH_SESSION_EPOCH = 71;
inline constexpr std::int16_t FENCED_LEADER_EPOCH = 74;
inline constexpr std::int16_t UNKNOWN_LEADER_EPOCH = 75;
inline constexpr std::int16_t UNSUPPORTED_COMPRESSION_TYPE = 76;
inline constexpr std::int16_t MEMBER_ID_REQUIRED = 79;
inline constexpr std::int16_t GROUP_MAX_SIZE_REACHED = 81;
inline constexpr std::int16_t FENCED_INSTANCE_ID = 82;
inline constexpr std::int16_t ELECTION_NOT_NEEDED = 84;
inline constexpr std::int16_t GROUP_SUBSCRIBED_TO_TOPIC = 86;
inline constexpr std::int16_t INVALID_RECORD = 87;
inline constexpr std::int16_t UNSTABLE_OFFSET_COMMIT = 88;
inline constexpr std::int16_t PRODUCER_FENCED = 90;
inline constexpr std::int16_t UNKNOWN_TOPIC_ID = 100;
inline constexpr std::int16_t TRANSACTIONAL_ID_NOT_FOUND = 105;
inline constexpr std::int16_t TRANSACTION_ABORTABLE = 120;

inline bool is_produce_retried(std::int16_t error) {
    return error == UNKNOWN_TOPIC_OR_PARTITION || error == NOT_LEADER_OR_FOLLOWER ||
           error == REQUEST_TIMED_OUT || error == NOT_ENOUGH_REPLICAS ||
           error == NOT_ENOUGH_REPLICAS_AFTER_APPEND || error == KAFKA_STORAGE_ERROR ||
           error == UNKNOWN_TOPIC_ID;
}

// Bits of the authorized operations.
inline constexpr std::int32_t MAY_READ = 1 << 3;
inline constexpr std::int32_t MAY_WRITE = 1 << 4;
inline constexpr std::int32_t MAY_CREATE = 1 << 5;
inline constexpr std::int32_t MAY_DELETE = 1 << 6;
inline constexpr std::int32_t MAY_ALTER = 1 << 7;
inline constexpr std::int32_t MAY_DESCRIBE = 1 << 8;
inline constexpr std::int32_t MAY_DESCRIBE_CONFIGS = 1 << 10;
inline constexpr std::int32_t MAY_ALTER_CONFIGS = 1 << 11;

inline constexpr std::int8_t READ_COMMITTED = 1;  // an isolation level

// The special times of ListOffsets.
inline constexpr std::int64_t LATEST_TIME = -1;
inline constexpr std::int64_t EARLIEST_TIME = -2;
inline constexpr std::int64_t MAX_TIMESTAMP_TIME = -3;
inline constexpr std::int64_t EARLIEST_LOCAL_TIME = -4;

template <class Partition>
struct ByTopic {
    std::string name = {};
    std::vector<Partition> partitions = {};
    void code(Coder& io) {
        io.topic(name);
        io(partitions);
    }
};
template <class Partition>
using Topics = std::vector<ByTopic<Partition>>;

// Continues the last topic if it has this name.
template <class Partition>
void add_partition(Topics<Partition>& topics, const std::string& name, Partition partition) {
    if (topics.empty() || topics.back().name != name) topics.push_back({name});
    topics.back().partitions.push_back(std::move(partition));
}

// Of the whole response, or else of its first partition that has one.
template <class Response>
std::int16_t first_error_in(const Response& response) {
    if constexpr (requires { response.error; }) {
        return response.error;
    } else if constexpr (requires { response.head.error; }) {
        return response.head.error;
    } else if constexpr (requires { response.topics[0].partitions[0].error; }) {
        for (const auto& topic : response.topics) {
            for (const auto& partition : topic.partitions) {
                if (partition.error != NO_ERROR && partition.error != OPERATION_NOT_ATTEMPTED)
                    return partition.error;
            }
        }
    }
    return NO_ERROR;
}

struct PartitionError {
    std::int32_t index = 0;
    std::int16_t error = 0;
    void code(Coder& io) { io(index, error); }
};

struct ProducerEpoch {
    std::int64_t id = -1;
    std::int16_t epoch = -1;
    auto operator<=>(const ProducerEpoch&) const = default;
    void code(Coder& io) { io(id, epoch); }
};

struct Endpoint {
    std::int32_t node_id = -1;
    std::string host = {};
    std::int32_t port = -1;
    std::string address() const { return host + ":" + std::to_string(port); }
    void code(Coder& io) { io(node_id, host, port); }
};

inline constexpr const char* CLIENT_ID = "sim";

// Length, header and body. The body comes from encode.
inline ByteVector request_frame(std::int16_t key, std::int16_t version, std::int32_t correlation_id,
                                ByteSpan body) {
    std::int32_t length = 0;
    std::string client_id = CLIENT_ID;
    ByteVector frame;
    Coder::writing(frame, {})(length, key, version, correlation_id, client_id);
    ByteWriter(frame).bytes(body);
    store_be(frame.data(), static_cast<std::uint32_t>(frame.size() - sizeof(length)));
    return frame;
}

}  // namespace mortar::sim::kafka_wire
