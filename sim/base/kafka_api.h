// kafka_api: what all Kafka messages of the simulator share: versions, error codes, constants and lists of partitions.
#pragma once

#include <map>

#include "core/kafka/protocol/apis.h"
#include "core/kafka/protocol/messages/common.h"

namespace mortar::kafka {
// fmt prints a code as its number.
inline std::int16_t format_as(Code code) {
    return static_cast<std::int16_t>(code);
}
}  // namespace mortar::kafka

namespace mortar::sim::kafka_wire {

using kafka::BrokerAddress, kafka::Code, kafka::Status, kafka::Uuid;
using kafka::NO_LEADER_EPOCH, kafka::OPERATIONS_OMITTED, kafka::READ_UNCOMMITTED;
using kafka::nullable, kafka::since, kafka::until, kafka::Versions;
using enum kafka::Code;
inline constexpr Code NO_ERROR = Code::NONE;

using NullableString = std::optional<std::string>;

// The topic ids that a client has been told. Messages hold names in every version, and the codec translates.
class TopicIds {
  public:
    // Ignores the zero id.
    void learn(const std::string& name, Uuid id);
    // Zero and empty if unknown.
    Uuid id_of(const std::string& name) const;
    std::string name_of(Uuid id) const;
    bool empty() const { return ids_.empty(); }

  private:
    std::map<std::string, Uuid> ids_;
    std::map<Uuid, std::string> names_;
};

Uuid make_uuid(std::int64_t high, std::int64_t low);

struct Encoding {
    int version = 0;
    bool is_flexible = false;
    const TopicIds* topic_ids = nullptr;  // null in versions that name topics
};

inline constexpr std::int16_t NEVER_FLEXIBLE = INT16_MAX;
inline constexpr std::int16_t NEVER_BY_ID = INT16_MAX;

// The first version in which lists of partitions have the ids of their topics.
constexpr std::int16_t first_with_topic_ids(kafka::ApiKey key) {
    using enum kafka::ApiKey;
    if (key == PRODUCE || key == FETCH) return 13;
    if (key == OFFSET_COMMIT || key == OFFSET_FETCH) return 10;
    if (key == TXN_OFFSET_COMMIT) return 6;
    const bool is_modern = key == CONSUMER_GROUP_HEARTBEAT || key == CONSUMER_GROUP_DESCRIBE ||
                           (key >= SHARE_GROUP_HEARTBEAT && key <= SHARE_ACKNOWLEDGE);
    return is_modern ? 0 : NEVER_BY_ID;
}

struct Api {
    const char* name;
    std::int16_t key;
    std::int16_t version_min;
    std::int16_t version_max;
    std::int16_t flexible_since;
    std::int16_t topic_ids_since = first_with_topic_ids(kafka::ApiKey{key});

    Encoding encoding(int version, const TopicIds& ids) const {
        return {version, version >= flexible_since, version >= topic_ids_since ? &ids : nullptr};
    }
};

namespace api {
#define MORTAR_KAFKA_API(name, key, ...) inline constexpr Api key{#name, __VA_ARGS__};
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
}  // namespace api

// From these versions on, partitions and groups join a transaction by use, and its end raises the epoch.
inline constexpr int PRODUCE_KIP_890_SINCE = 12;
inline constexpr int TXN_OFFSET_COMMIT_KIP_890_SINCE = 5;
inline constexpr int END_TXN_KIP_890_SINCE = 5;

inline constexpr int RECORD_ERRORS_SINCE = 8;   // in Produce
inline constexpr int TXN_MEMBERSHIP_SINCE = 3;  // in TxnOffsetCommit
inline constexpr int SHARE_RENEWALS_SINCE = 2;

inline constexpr const char* CLIENT_ID = "sim";
inline constexpr std::int32_t ADMIN_TIMEOUT_MS = 3'000;
inline constexpr std::int32_t LIST_TIMEOUT_MS = 30'000;  // of ListOffsets

inline bool is_produce_retried(Code error) {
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
    Uuid id = {};  // for the codec
};
template <class Partition>
using TopicOf = ByTopic<Partition>;
template <class Partition>
using TopicResult = ByTopic<Partition>;
template <class Partition>
using Topics = std::vector<ByTopic<Partition>>;

// Continues the last topic if it has this name.
template <class Partition>
void add_partition(Topics<Partition>& topics, const std::string& name, Partition partition) {
    if (topics.empty() || topics.back().name != name) topics.push_back({name});
    topics.back().partitions.push_back(std::move(partition));
}

// Early versions have only the first item of an array.
template <class Item>
Item& only(std::vector<Item>& items) {
    items.resize(1);
    return items.front();
}

template <class Part>
Code code_in(const Part& part) {
    if constexpr (requires { part.code; }) {
        return part.code;
    } else {
        return part.status.code;
    }
}

// Of the whole response, or else of its first partition that has one.
template <class Response>
Code first_error_in(const Response& response) {
    if constexpr (
        requires { response.code; } || requires { response.status; }) {
        return code_in(response);
    } else if constexpr (requires { response.topics[0].partitions; }) {
        for (const auto& topic : response.topics) {
            for (const auto& partition : topic.partitions) {
                const Code error = code_in(partition);
                if (error != NO_ERROR && error != OPERATION_NOT_ATTEMPTED) return error;
            }
        }
    }
    return NO_ERROR;
}

inline std::string address_of(const BrokerAddress& broker) {
    return broker.host + ":" + std::to_string(broker.port);
}

}  // namespace mortar::sim::kafka_wire
