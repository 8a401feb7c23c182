// The requests that the listener serves, and their decoder. They borrow from the frame. Fields that the broker has no use for are
// skipped, and so are bytes after the last field.
#pragma once

#include <span>
#include <variant>

#include "core/kafka/codec.h"

namespace mortar::kafka {

template <class Partition>
struct TopicOf {
    std::string_view name;
    std::vector<Partition> partitions;
};
// A partition with an offset or a timestamp.
struct PartitionAt {
    std::int32_t index = 0;
    std::int64_t position = 0;
};

struct ApiVersionsRequest {};
struct SaslHandshakeRequest {
    std::string_view mechanism;
};
struct SaslAuthenticateRequest {
    ByteSpan message;
};
struct MetadataRequest {
    std::optional<std::vector<std::string_view>> topics;  // nothing: all
    bool may_create = true;
};
struct FindCoordinatorRequest {
    std::string_view key;
    std::int8_t key_type = 0;  // 0: a group, 1: a transactional id
};
struct InitProducerIdRequest {
    NullableString transactional_id;
};

class ProduceStream;
struct ProduceRequest {
    struct Partition {
        std::int32_t index = 0;
        NullableBytes records;
    };
    NullableString transactional_id;
    std::int16_t acks = 0;
    std::int32_t timeout_ms = 0;
    std::vector<TopicOf<Partition>> topics;
    ProduceStream* stream = nullptr;  // if set, the topics are still to be read from it
};
struct FetchRequest {
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        std::int32_t bytes_max = 0;
    };
    std::int32_t wait_ms_max = 0;
    std::int32_t bytes_min = 0;
    std::int32_t bytes_max = 0;
    bool continues_session = false;
    std::vector<TopicOf<Partition>> topics;
};
struct ListOffsetsRequest {
    std::vector<TopicOf<PartitionAt>> topics;
};

struct NamedBytes {
    std::string_view name;
    ByteSpan bytes;
};
struct MemberName {
    std::string_view member_id;
    NullableString instance_id = {};  // of a static member
};
// Who a request claims to come from.
struct MemberClaim {
    std::string_view group;
    std::int32_t generation = -1;
    MemberName member = {};
};
struct JoinGroupRequest {
    std::string_view group;
    std::int32_t session_timeout_ms = 0;
    std::int32_t rebalance_timeout_ms = 0;
    MemberName member = {};
    std::string_view protocol_type = {};
    std::vector<NamedBytes> protocols = {};
};
struct SyncGroupRequest {
    MemberClaim claim;
    std::vector<NamedBytes> assignments;
};
struct HeartbeatRequest {
    MemberClaim claim;
};
struct LeaveGroupRequest {
    std::string_view group;
    std::vector<MemberName> members;
};
struct DescribeGroupsRequest {
    std::vector<std::string_view> groups;
};
struct ListGroupsRequest {
    std::vector<std::string_view> states;  // none: all
};
struct DeleteGroupsRequest {
    std::vector<std::string_view> groups;
};
struct OffsetCommitRequest {
    struct Partition {
        std::int32_t index = 0;
        std::int64_t offset = 0;
        std::int32_t leader_epoch = -1;
        std::string_view metadata = {};
    };
    MemberClaim claim;
    std::vector<TopicOf<Partition>> topics;
};
struct OffsetFetchRequest {
    std::string_view group;
    std::optional<std::vector<TopicOf<std::int32_t>>> topics;  // nothing: all
};
struct OffsetDeleteRequest {
    std::string_view group;
    std::vector<TopicOf<std::int32_t>> topics;
};

struct ConfigChange {
    enum class Operation : std::int8_t { SET = 0, DELETE = 1, APPEND = 2, SUBTRACT = 3 };
    std::string_view name;
    Operation operation = Operation::SET;
    NullableString value = {};
};
struct CreateTopicsRequest {
    struct Assignment {
        std::int32_t index = 0;
        std::vector<std::int32_t> nodes;
    };
    struct Topic {
        std::string_view name;
        std::int32_t partition_count = -1;
        std::int16_t replication_factor = -1;
        std::vector<Assignment> assignments;
        std::vector<ConfigChange> configs;
    };
    std::vector<Topic> topics;
    bool validate_only = false;
};
struct CreatePartitionsRequest {
    struct Topic {
        std::string_view name;
        std::int32_t total = 0;
        std::optional<std::vector<std::vector<std::int32_t>>>
            assignments;  // the nodes of each new partition
    };
    std::vector<Topic> topics;
    bool validate_only = false;
};
struct DeleteTopicsRequest {
    std::vector<std::string_view> topics;
};
struct DeleteRecordsRequest {
    std::vector<TopicOf<PartitionAt>> topics;
};
enum class ResourceType : std::int8_t { TOPIC = 2, BROKER = 4 };
struct DescribeConfigsRequest {
    struct Resource {
        ResourceType type = ResourceType::TOPIC;
        std::string_view name;
        std::optional<std::vector<std::string_view>> keys;  // nothing: all
    };
    std::vector<Resource> resources;
};
struct AlterConfigsRequest {
    struct Resource {
        ResourceType type = ResourceType::TOPIC;
        std::string_view name;
        std::vector<ConfigChange> changes;
    };
    std::vector<Resource> resources;
    bool is_incremental = false;  // otherwise what it does not name returns to its default
    bool validate_only = false;
};

using RequestBody =
    std::variant<ApiVersionsRequest, SaslHandshakeRequest, SaslAuthenticateRequest, MetadataRequest,
                 FindCoordinatorRequest, InitProducerIdRequest, ProduceRequest, FetchRequest,
                 ListOffsetsRequest, JoinGroupRequest, SyncGroupRequest, HeartbeatRequest,
                 LeaveGroupRequest, DescribeGroupsRequest, ListGroupsRequest, DeleteGroupsRequest,
                 OffsetCommitRequest, OffsetFetchRequest, OffsetDeleteRequest, CreateTopicsRequest,
                 DeleteTopicsRequest, DeleteRecordsRequest, DescribeConfigsRequest,
                 AlterConfigsRequest, CreatePartitionsRequest>;

struct Request {
    std::int16_t version = 0;
    std::int32_t correlation_id = 0;
    std::string_view client_id;
    RequestBody body;
    std::size_t element_count = 0;  // of all its arrays and tagged fields
    Encoding encoding = Encoding::FIXED;
};

struct Api {
    ApiKey key;
    std::int16_t version_min;
    std::int16_t version_max;
    RequestBody (*decode)(Reader& reader, std::int16_t version);
    // Later versions have the flexible encoding. ApiVersions has none here, because its response header stays fixed.
    std::int16_t last_fixed = INT16_MAX;
};
std::span<const Api> all_apis();

// frame: without its length. UNKNOWN_OP, UNSUPPORTED_VERSION, MALFORMED_PAYLOAD. ApiVersions is accepted in any version.
Result<Request> decode_request(ByteSpan frame);

}  // namespace mortar::kafka
