// Metadata and FindCoordinator. The leader leads every partition, and is also the coordinator and the controller.
#include <set>

#include "core/base/hash.h"
#include "core/fiber/deadline.h"
#include "core/kafka/handlers.h"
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

BrokerAddress address_of(NodeId node, const Brokers::Entry& broker) {
    return {node.value, broker.address.host, broker.address.port};
}

// All partitions have the same leader and replicas.
MetadataResponse::Partition placement_of(const Node& node, const std::vector<NodeId>& in_sync) {
    const auto replicas = std::make_shared<MetadataResponse::Replicas>();
    for (const PeerConfig& peer : node.config.peers) {
        replicas->all.push_back(peer.node_id.value);
        if (!node.brokers.live().contains(peer.node_id))
            replicas->offline.push_back(peer.node_id.value);
    }
    for (const NodeId each : in_sync)
        replicas->in_sync.push_back(each.value);
    const std::optional<NodeId> leader = node.leader();
    if (!leader) return {.code = Code::LEADER_NOT_AVAILABLE, .replicas = replicas};
    return {.leader = leader->value, .replicas = replicas};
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

std::vector<TopicSummary> named_topics(Call& call,
                                       const std::vector<MetadataRequest::Topic>& wanted,
                                       bool may_create, bool is_current) {
    const Clock& clock = call.node.env.clock;
    const MonoTime deadline = deadline_after(clock, AUTO_CREATION_TIME_MAX);
    std::vector<TopicSummary> topics;
    std::set<std::string_view> seen;
    for (const MetadataRequest::Topic& each : wanted) {
        const std::string_view name = each.name.value_or("");
        if (!seen.insert(name).second) continue;
        FoundTopic found = call.find_topic(name, Right::SEE);
        if (found.native_name.empty()) found.code = Code::INVALID_TOPIC_EXCEPTION;
        if (found.code == Code::UNKNOWN_TOPIC_OR_PARTITION) {
            if (!is_current || clock.now() >= deadline) {
                found.code = Code::LEADER_NOT_AVAILABLE;
            } else if (may_create &&
                       !call.access.require(TopicAction::CREATE, found.native_name).ok()) {
                found.code = Code::TOPIC_AUTHORIZATION_FAILED;
            } else if (may_create) {
                found = create_by_use(call, name, found.native_name);
            }
        }
        topics.push_back({std::string(name), found.code, found.partition_count, found.uuid()});
    }
    return topics;
}

MetadataResponse::Topic describe_topic(const TopicSummary& summary,
                                       const MetadataResponse::Partition& placement) {
    MetadataResponse::Topic topic{summary.code, summary.name, summary.id};
    topic.partitions.assign(summary.partition_count, placement);
    for (std::uint16_t index = 0; index < summary.partition_count; ++index)
        topic.partitions[index].index = index;
    return topic;
}

Status check_coordinator_key(const Call& call, FindCoordinatorRequest::KeyType type,
                             std::string_view key) {
    // Every client takes this code as final.
    if (type == FindCoordinatorRequest::KeyType::TRANSACTION)
        return {Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
                "MortarMQ does not support transactions"};
    if (type != FindCoordinatorRequest::KeyType::GROUP)
        return {Code::INVALID_REQUEST, "the key type is not supported"};
    const Result<void> allowed =
        call.access.require(call.has_group_right(Right::SEE, key), "use group", key);
    return allowed.ok() ? Status()
                        : Status{Code::GROUP_AUTHORIZATION_FAILED, allowed.error().detail};
}

}  // namespace

MetadataResponse serve(Call& call, const MetadataRequest& request) {
    Node& node = call.node;
    const Result<std::vector<NodeId>> in_sync = node.controller.catch_up(call.fiber);
    // A client would take a missing topic as deleted, and a node that is cut off as the whole cluster.
    if (!in_sync.ok() && (!request.topics || !node.leader())) {
        call.close_reason = "this node has no current metadata: " + in_sync.error().to_string();
        return {};
    }
    const bool may_create = request.may_create && node.config.kafka_auto_create_topics;
    std::vector<TopicSummary> topics =
        request.topics ? named_topics(call, *request.topics, may_create, in_sync.ok())
                       : visible_topics(call);
    const MetadataResponse::Partition placement =
        placement_of(node, in_sync.ok() ? *in_sync : std::vector<NodeId>());
    MetadataResponse response;
    for (const auto& [node_id, broker] : node.brokers.live())
        response.brokers.push_back(address_of(node_id, broker));
    response.cluster_id = to_hex(node.promises.cluster_id());
    response.controller = placement.leader;
    response.topics.count = topics.size();
    response.topics.make = [summaries = std::move(topics), placement](std::size_t index) {
        return describe_topic(summaries[index], placement);
    };
    return response;
}

FindCoordinatorResponse serve(Call& call, const FindCoordinatorRequest& request) {
    FindCoordinatorResponse response;
    response.coordinators.reserve(request.keys.size());
    bool needs_leader = false;
    for (const std::string_view key : request.keys) {
        response.coordinators.push_back(
            {std::string(key), check_coordinator_key(call, request.key_type, key)});
        needs_leader = needs_leader || response.coordinators.back().status.ok();
    }
    if (needs_leader && !call.node.leader()) (void)call.node.controller.catch_up(call.fiber);
    const std::optional<NodeId> leader = call.node.leader();
    for (FindCoordinatorResponse::Found& found : response.coordinators) {
        if (!found.status.ok()) continue;
        if (leader) {
            found.broker = address_of(*leader, call.node.brokers.live().at(*leader));
        } else {
            found.status = {Code::COORDINATOR_NOT_AVAILABLE,
                            "no leader with a Kafka listener is known"};
        }
    }
    return response;
}

}  // namespace mortar::kafka
