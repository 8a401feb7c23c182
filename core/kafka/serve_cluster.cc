// Metadata and FindCoordinator. The leader leads every partition, and is also the coordinator and the controller.
#include <set>

#include "core/base/hash.h"
#include "core/fiber/deadline.h"
#include "core/kafka/call.h"
#include "core/kafka/topic_names.h"

namespace mortar::kafka {
namespace {

// Topics that are left after this are created when the client asks again.
constexpr Duration AUTO_CREATION_TIME_MAX = seconds(2);

struct TopicSummary {
    std::string name;
    Code code = Code::NONE;
    std::uint16_t partition_count = 0;
    Uuid id = {};
};

// librdkafka accepts a lower partition count only with a new id, and franz-go stops at one. So the id depends on committed
// metadata alone, and not on the cluster id, which a blank node lacks.
Uuid uuid_of(TopicId topic_id, MutationId created_by) {
    Uuid id{std::byte{1}};  // Kafka reserves the lowest ids
    store_be(&id[4], std::uint32_t{topic_id.value});
    store_be(&id[8], std::uint64_t{created_by.value});
    return id;
}

void write_nodes(Writer& out, const std::vector<NodeId>& nodes) {
    out.count(nodes.size());
    for (const NodeId node : nodes)
        out.i32(node.value);
}

void write_broker(Writer& out, NodeId node, const Brokers::Entry& broker) {
    out.i32(node.value);
    out.string(broker.address.host);
    out.i32(broker.address.port);
}

// All partitions have the same leader and replicas.
ByteVector encode_placement(const Call& call, std::optional<NodeId> leader,
                            const std::vector<NodeId>& in_sync) {
    std::vector<NodeId> replicas;
    std::vector<NodeId> offline;
    for (const PeerConfig& peer : call.node.config.peers) {
        replicas.push_back(peer.node_id);
        if (!call.node.brokers.live().contains(peer.node_id)) offline.push_back(peer.node_id);
    }
    ByteVector bytes;
    Writer out(bytes, call.out.encoding());
    out.i32(leader ? leader->value : -1);
    // Clients use the leader epoch to detect truncation, and what they have fetched here is never truncated.
    if (call.version >= 7) out.i32(-1);
    write_nodes(out, replicas);
    write_nodes(out, in_sync);
    if (call.version >= 5) write_nodes(out, offline);
    out.no_tags();
    return bytes;
}

std::vector<TopicSummary> visible_topics(const Call& call) {
    std::vector<TopicSummary> topics;
    for (const auto& [topic_id, topic] : call.node.catalog().topics()) {
        if (topic.is_twin() || !call.has_right(Right::SEE, topic.name)) continue;
        if (std::optional<std::string> name = kafka_topic_name(topic.name))
            topics.push_back({std::move(*name), Code::NONE, topic.partition_count,
                              uuid_of(topic_id, topic.created_by)});
    }
    return topics;
}

FoundTopic create_by_use(Call& call, std::string_view name, const std::string& native_name) {
    const Result<void> created = call.node.controller.create_topic(call.fiber, native_name);
    if (created.ok()) return call.find_topic(name, Right::SEE);
    return {created.is(ErrorCode::QUOTA_EXCEEDED) ? Code::POLICY_VIOLATION
                                                  : Code::LEADER_NOT_AVAILABLE};
}

std::vector<TopicSummary> named_topics(Call& call, const std::vector<std::string_view>& names,
                                       bool may_create, bool is_current) {
    const Clock& clock = call.node.env.clock;
    const MonoTime deadline = deadline_after(clock, AUTO_CREATION_TIME_MAX);
    std::vector<TopicSummary> topics;
    std::set<std::string_view> seen;
    for (const std::string_view name : names) {
        if (!seen.insert(name).second) continue;
        FoundTopic found = call.find_topic(name, Right::SEE);
        if (found.native_name.empty()) found.code = Code::INVALID_TOPIC_EXCEPTION;
        if (found.code == Code::UNKNOWN_TOPIC_OR_PARTITION) {
            if (!is_current || clock.now() >= deadline) {
                found.code = Code::LEADER_NOT_AVAILABLE;
            } else if (may_create && call.has_right(Right::ADMINISTER, found.native_name)) {
                found = create_by_use(call, name, found.native_name);
            }
        }
        topics.push_back({std::string(name), found.code, found.partition_count});
        if (found.code == Code::NONE) topics.back().id = uuid_of(found.topic_id, found.created_by);
    }
    return topics;
}

void write_topic(Call& call, const TopicSummary& topic, bool has_leader, ByteSpan placement) {
    Writer& out = call.out;
    out.code(topic.code);
    out.string(topic.name);
    if (call.version >= 10) out.uuid(topic.id);
    if (call.version >= 1) out.boolean(false);  // internal
    out.count(topic.partition_count);
    for (std::int32_t index = 0; index < topic.partition_count; ++index) {
        out.code(has_leader ? Code::NONE : Code::LEADER_NOT_AVAILABLE);
        out.i32(index);
        ByteWriter(call.response->tail()).bytes(placement);
    }
    if (call.version >= 8) out.i32(OPERATIONS_OMITTED);
    out.no_tags();
}

Status check_coordinator_key(const Call& call, const FindCoordinatorRequest& request) {
    // Every client takes this code as final.
    if (request.key_type == 1)
        return {Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                "MortarMQ does not support transactions"};
    if (request.key_type != 0) return {Code::INVALID_REQUEST, "the key type is not supported"};
    const Result<void> allowed = call.access.require(call.has_group_right(Right::SEE, request.key),
                                                     "use group", request.key);
    return allowed.ok() ? Status()
                        : Status{Code::GROUP_AUTHORIZATION_FAILED, allowed.error().detail};
}

}  // namespace

void serve(Call& call, const MetadataRequest& request) {
    Node& node = call.node;
    const Result<std::vector<NodeId>> in_sync = node.controller.catch_up(call.fiber);
    // A client would take a missing topic as deleted, and a node that is cut off as the whole cluster.
    if (!in_sync.ok() && (!request.topics || !node.leader())) {
        call.close_reason = "this node has no current metadata: " + in_sync.error().to_string();
        return;
    }
    const bool may_create = request.may_create && node.config.kafka_auto_create_topics;
    const std::vector<TopicSummary> topics =
        request.topics ? named_topics(call, *request.topics, may_create, in_sync.ok())
                       : visible_topics(call);
    const std::optional<NodeId> leader = node.leader();
    Writer& out = call.out;
    call.throttle_time_from(3);
    out.count(node.brokers.live().size());
    for (const auto& [node_id, broker] : node.brokers.live()) {
        write_broker(out, node_id, broker);
        if (call.version >= 1) out.nullable_string(std::nullopt);  // rack
        out.no_tags();
    }
    if (call.version >= 2) out.string(to_hex(node.promises.cluster_id()));
    if (call.version >= 1) out.i32(leader ? leader->value : -1);
    const ByteVector placement =
        encode_placement(call, leader, in_sync.ok() ? *in_sync : std::vector<NodeId>());
    out.count(topics.size());
    for (const TopicSummary& topic : topics)
        write_topic(call, topic, leader.has_value(), placement);
    if (call.version >= 8) out.i32(OPERATIONS_OMITTED);
}

void serve(Call& call, const FindCoordinatorRequest& request) {
    Status status = check_coordinator_key(call, request);
    if (status.ok() && !call.node.leader()) (void)call.node.controller.catch_up(call.fiber);
    const std::optional<NodeId> leader = call.node.leader();
    if (status.ok() && !leader)
        status = {Code::COORDINATOR_NOT_AVAILABLE, "no leader with a Kafka listener is known"};
    call.throttle_time_from(1);
    call.out.code(status.code);
    if (call.version >= 1) call.out.message(status);
    if (status.ok() && leader)
        return write_broker(call.out, *leader, call.node.brokers.live().at(*leader));
    call.out.i32(-1);
    call.out.string("");
    call.out.i32(-1);
}

}  // namespace mortar::kafka
