#include "core/kafka/requests.h"

#include <algorithm>
#include <array>

namespace mortar::kafka {
namespace {

using Version = std::int16_t;

template <class ReadPartition>
auto read_topic(Reader& in, const ReadPartition& read_partition) {
    TopicOf<decltype(read_partition())> topic{in.string(), in.array(read_partition)};
    in.skip_tags();
    return topic;
}

template <class ReadPartition>
auto read_nullable_topics(Reader& in, const ReadPartition& read_partition) {
    return in.nullable_array([&] { return read_topic(in, read_partition); });
}

template <class ReadPartition>
auto read_topics(Reader& in, const ReadPartition& read_partition) {
    return in.array([&] { return read_topic(in, read_partition); });
}

MemberName read_member(Reader& in, bool has_instance_id) {
    return {in.string(), has_instance_id ? in.nullable_string() : std::nullopt};
}

MemberClaim read_claim(Reader& in, bool has_instance_id) {
    return {in.string(), in.i32(), read_member(in, has_instance_id)};
}

std::vector<NamedBytes> read_named_bytes(Reader& in) {
    return in.array([&in] { return NamedBytes{in.string(), in.bytes()}; });
}

std::vector<ConfigChange> read_config_changes(Reader& in, bool has_operation) {
    return in.array([&] {
        return ConfigChange{
            in.string(),
            has_operation ? ConfigChange::Operation{in.i8()} : ConfigChange::Operation::SET,
            in.nullable_string()};
    });
}

RequestBody read_api_versions(Reader&, Version) {
    return ApiVersionsRequest();
}

RequestBody read_sasl_handshake(Reader& in, Version) {
    return SaslHandshakeRequest{in.string()};
}

RequestBody read_sasl_authenticate(Reader& in, Version) {
    return SaslAuthenticateRequest{in.bytes()};
}

RequestBody read_metadata(Reader& in, Version version) {
    const auto read_name = [&] {
        if (version >= 10) in.skip_uuid();  // only version 12 looks topics up by id
        const std::string_view name = in.string();
        in.skip_tags();
        return name;
    };
    MetadataRequest request{version == 0 ? in.strings() : in.nullable_array(read_name)};
    if (version == 0 && request.topics && request.topics->empty()) request.topics.reset();
    if (version >= 4) request.may_create = in.boolean();
    if (version >= 8) (void)in.i16();  // two flags that ask for the authorized operations
    return request;
}

RequestBody read_find_coordinator(Reader& in, Version version) {
    return FindCoordinatorRequest{in.string(), version >= 1 ? in.i8() : std::int8_t{0}};
}

RequestBody read_init_producer_id(Reader& in, Version) {
    const InitProducerIdRequest request{in.nullable_string()};
    (void)in.i32();  // transaction timeout
    return request;
}

RequestBody read_produce(Reader& in, Version) {
    ProduceRequest request{in.nullable_string(), in.i16(), in.i32(), {}};
    request.topics = read_topics(in, [&in] {
        return ProduceRequest::Partition{in.i32(), in.nullable_bytes()};
    });
    return request;
}

RequestBody read_fetch(Reader& in, Version version) {
    (void)in.i32();  // replica id
    FetchRequest request{in.i32(), in.i32(), in.i32(), false, {}};
    (void)in.i8();  // isolation level; without transactions both read the same
    if (version >= 7) {
        (void)in.i32();  // session id
        request.continues_session = in.i32() > 0;
    }
    request.topics = read_topics(in, [&] {
        FetchRequest::Partition partition{in.i32()};
        if (version >= 9) (void)in.i32();  // leader epoch
        partition.offset = in.i64();
        if (version >= 5) (void)in.i64();  // a follower's log start
        partition.bytes_max = in.i32();
        return partition;
    });
    if (version >= 7) (void)read_topics(in, [&in] { return in.i32(); });  // to drop from a session
    if (version >= 11) (void)in.string();                                 // rack
    return request;
}

RequestBody read_list_offsets(Reader& in, Version version) {
    (void)in.i32();                   // replica id
    if (version >= 2) (void)in.i8();  // isolation level
    return ListOffsetsRequest{read_topics(in, [&] {
        const std::int32_t index = in.i32();
        if (version >= 4) (void)in.i32();  // leader epoch
        return PartitionAt{index, in.i64()};
    })};
}

RequestBody read_join_group(Reader& in, Version version) {
    JoinGroupRequest request{in.string(), in.i32()};
    request.rebalance_timeout_ms = version >= 1 ? in.i32() : request.session_timeout_ms;
    request.member = read_member(in, version >= 5);
    request.protocol_type = in.string();
    request.protocols = read_named_bytes(in);
    return request;
}

RequestBody read_sync_group(Reader& in, Version version) {
    return SyncGroupRequest{read_claim(in, version >= 3), read_named_bytes(in)};
}

RequestBody read_heartbeat(Reader& in, Version version) {
    return HeartbeatRequest{read_claim(in, version >= 3)};
}

RequestBody read_leave_group(Reader& in, Version version) {
    const std::string_view group = in.string();
    if (version < 3) return LeaveGroupRequest{group, {read_member(in, false)}};
    return LeaveGroupRequest{group, in.array([&in] { return read_member(in, true); })};
}

RequestBody read_describe_groups(Reader& in, Version version) {
    DescribeGroupsRequest request{in.strings()};
    if (version >= 3) (void)in.boolean();  // asks for the authorized operations
    return request;
}

RequestBody read_list_groups(Reader& in, Version version) {
    return version >= 4 ? ListGroupsRequest{in.strings()} : ListGroupsRequest();
}

RequestBody read_delete_groups(Reader& in, Version) {
    return DeleteGroupsRequest{in.strings()};
}

RequestBody read_offset_commit(Reader& in, Version version) {
    const MemberClaim claim = read_claim(in, version >= 7);
    if (version <= 4) (void)in.i64();  // retention time
    return OffsetCommitRequest{claim, read_topics(in, [&] {
                                   return OffsetCommitRequest::Partition{
                                       in.i32(), in.i64(), version >= 6 ? in.i32() : -1,
                                       in.nullable_string().value_or("")};
                               })};
}

RequestBody read_offset_fetch(Reader& in, Version version) {
    const auto read_index = [&in] { return in.i32(); };
    OffsetFetchRequest request{in.string(), version >= 2 ? read_nullable_topics(in, read_index)
                                                         : read_topics(in, read_index)};
    if (version >= 7) (void)in.boolean();  // asks to wait for open transactions
    return request;
}

RequestBody read_offset_delete(Reader& in, Version) {
    return OffsetDeleteRequest{in.string(), read_topics(in, [&in] { return in.i32(); })};
}

RequestBody read_create_topics(Reader& in, Version version) {
    const auto read_assignment = [&in] {
        return CreateTopicsRequest::Assignment{in.i32(), in.numbers()};
    };
    CreateTopicsRequest request{in.array([&] {
        return CreateTopicsRequest::Topic{in.string(), in.i32(), in.i16(),
                                          in.array(read_assignment),
                                          read_config_changes(in, false)};
    })};
    (void)in.i32();  // timeout
    request.validate_only = version >= 1 && in.boolean();
    return request;
}

RequestBody read_delete_topics(Reader& in, Version) {
    DeleteTopicsRequest request{in.strings()};
    (void)in.i32();  // timeout
    return request;
}

RequestBody read_create_partitions(Reader& in, Version) {
    CreatePartitionsRequest request{in.array([&in] {
        return CreatePartitionsRequest::Topic{in.string(), in.i32(),
                                              in.nullable_array([&in] { return in.numbers(); })};
    })};
    (void)in.i32();  // timeout
    request.validate_only = in.boolean();
    return request;
}

RequestBody read_delete_records(Reader& in, Version) {
    DeleteRecordsRequest request{read_topics(in, [&in] {
        return PartitionAt{in.i32(), in.i64()};
    })};
    (void)in.i32();  // timeout
    return request;
}

RequestBody read_describe_configs(Reader& in, Version version) {
    DescribeConfigsRequest request{in.array([&in] {
        return DescribeConfigsRequest::Resource{ResourceType{in.i8()}, in.string(),
                                                in.nullable_array([&in] { return in.string(); })};
    })};
    if (version >= 1) (void)in.boolean();  // asks for synonyms
    return request;
}

template <bool IS_INCREMENTAL>
RequestBody read_alter_configs(Reader& in, Version) {
    const auto read_resource = [&in] {
        return AlterConfigsRequest::Resource{ResourceType{in.i8()}, in.string(),
                                             read_config_changes(in, IS_INCREMENTAL)};
    };
    return AlterConfigsRequest{in.array(read_resource), IS_INCREMENTAL, in.boolean()};
}

constexpr std::array APIS = {
    Api{ApiKey::PRODUCE, 3, 8, read_produce},
    Api{ApiKey::FETCH, 4, 11, read_fetch},
    Api{ApiKey::LIST_OFFSETS, 1, 5, read_list_offsets},
    Api{ApiKey::METADATA, 0, 10, read_metadata, 8},
    Api{ApiKey::OFFSET_COMMIT, 2, 7, read_offset_commit},
    Api{ApiKey::OFFSET_FETCH, 1, 7, read_offset_fetch, 5},
    Api{ApiKey::FIND_COORDINATOR, 0, 2, read_find_coordinator},
    Api{ApiKey::JOIN_GROUP, 0, 5, read_join_group},
    Api{ApiKey::HEARTBEAT, 0, 3, read_heartbeat},
    Api{ApiKey::LEAVE_GROUP, 0, 3, read_leave_group},
    Api{ApiKey::SYNC_GROUP, 0, 3, read_sync_group},
    Api{ApiKey::DESCRIBE_GROUPS, 0, 4, read_describe_groups},
    Api{ApiKey::LIST_GROUPS, 0, 4, read_list_groups, 2},
    Api{ApiKey::SASL_HANDSHAKE, 0, 1, read_sasl_handshake},
    Api{ApiKey::API_VERSIONS, 0, 3, read_api_versions},
    Api{ApiKey::CREATE_TOPICS, 0, 4, read_create_topics},
    Api{ApiKey::DELETE_TOPICS, 0, 3, read_delete_topics},
    Api{ApiKey::DELETE_RECORDS, 0, 1, read_delete_records},
    Api{ApiKey::INIT_PRODUCER_ID, 0, 1, read_init_producer_id},
    Api{ApiKey::DESCRIBE_CONFIGS, 0, 2, read_describe_configs},
    Api{ApiKey::ALTER_CONFIGS, 0, 1, read_alter_configs<false>},
    Api{ApiKey::SASL_AUTHENTICATE, 0, 1, read_sasl_authenticate},
    Api{ApiKey::CREATE_PARTITIONS, 0, 1, read_create_partitions},
    Api{ApiKey::DELETE_GROUPS, 0, 1, read_delete_groups},
    Api{ApiKey::INCREMENTAL_ALTER_CONFIGS, 0, 0, read_alter_configs<true>},
    Api{ApiKey::OFFSET_DELETE, 0, 0, read_offset_delete},
};

}  // namespace

std::span<const Api> all_apis() {
    return APIS;
}

Result<Request> decode_request(ByteSpan frame) {
    Reader in(frame);
    const std::int16_t key = in.i16();
    Request request{in.i16(), in.i32(), in.nullable_string().value_or(""), {}};
    if (in.failed()) return make_error(ErrorCode::MALFORMED_PAYLOAD, "the header is incomplete");
    const auto refuse = [&](ErrorCode code, const std::string& why) {
        return make_error(code, "API key " + std::to_string(key) + " version " +
                                    std::to_string(request.version) + " " + why);
    };
    // A native frame begins with its op, which is never 0.
    if (frame.front() != std::byte{0})
        return refuse(ErrorCode::UNKNOWN_OP, "is not Kafka's: native clients use listen_client");
    const auto* api = std::ranges::find(APIS, ApiKey{key}, &Api::key);
    if (api == APIS.end()) return refuse(ErrorCode::UNKNOWN_OP, "is not supported");
    if (api->key != ApiKey::API_VERSIONS &&
        (request.version < api->version_min || request.version > api->version_max)) {
        return refuse(ErrorCode::UNSUPPORTED_VERSION,
                      "is not among the versions " + std::to_string(api->version_min) + " to " +
                          std::to_string(api->version_max));
    }
    if (request.version > api->last_fixed) request.encoding = Encoding::FLEXIBLE;
    in.set_encoding(request.encoding);
    in.skip_tags();  // of the header
    request.body = api->decode(in, request.version);
    in.skip_tags();
    if (in.has_too_many_elements()) {
        return refuse(ErrorCode::MALFORMED_PAYLOAD,
                      "has more than " + std::to_string(REQUEST_ELEMENT_COUNT_MAX) + " elements");
    }
    if (in.failed()) return refuse(ErrorCode::MALFORMED_PAYLOAD, "is malformed");
    request.element_count = in.element_count();
    return request;
}

}  // namespace mortar::kafka
