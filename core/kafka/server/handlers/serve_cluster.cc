// Metadata and FindCoordinator. The leader leads every partition, and is also the coordinator and the controller.
#include <set>

#include "core/base/hash.h"
#include "core/fiber/deadline.h"
#include "core/kafka/protocol/operations.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/controller/bulk_changes.h"
#include "core/kafka/server/fetch/leader_epochs.h"
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/transaction_access.h"

namespace mortar::kafka {
namespace {

// Topics that are left after this are created when the client asks again.
constexpr Duration AUTO_CREATION_TIME_MAX = seconds(2);
constexpr std::int16_t FIRST_METADATA_BY_ID = 12;

struct TopicSummary {
    std::optional<std::string> name;
    Uuid id;
    FoundTopic found;
};

// All partitions have the same leader and replicas. Tools take the first replica for the preferred leader.
MetadataResponse::Partition placement_of(const Call& call, const std::vector<NodeId>& in_sync) {
    const Node& node = call.node;
    const std::vector<BrokerAddress> brokers = call.brokers();
    const auto replicas = std::make_shared<MetadataResponse::Replicas>();
    for (const NodeId each : node.config.leader_priority) {
        replicas->all.push_back(each.value);
        if (std::ranges::count(brokers, each.value, &BrokerAddress::node_id) == 0)
            replicas->offline.push_back(each.value);
    }
    for (const NodeId each : in_sync)
        replicas->in_sync.push_back(each.value);
    const std::optional<BrokerAddress> leader = call.leader();
    return {.code = leader ? Code::NONE : Code::LEADER_NOT_AVAILABLE,
            .leader = leader ? leader->node_id : -1,
            .leader_epoch = current_epoch(node),
            .replicas = replicas};
}

std::vector<TopicSummary> visible_topics(const Call& call) {
    std::vector<TopicSummary> topics;
    for (const auto& [topic_id, topic] : call.node.catalog().topics()) {
        if (topic.is_twin() || !call.has_right(Right::SEE, topic.name)) continue;
        if (std::optional<std::string> name = kafka_topic_name(topic.name))
            topics.push_back({std::move(name), uuid_of(topic), FoundTopic::of(topic)});
    }
    return topics;
}

FoundTopic create_by_use(Call& call, std::string_view name, const std::string& native_name) {
    call.access.audit_start(TopicAction::CREATE, native_name);
    const Result<bool> created =
        call.node.controller.create_topic(call.fiber, call.requester, native_name);
    if (created.ok()) {
        if (*created) call.access.audit(TopicAction::CREATE, native_name, nullptr);
        return call.find_topic(name, Right::SEE);
    }
    return {created.is(ErrorCode::QUOTA_EXCEEDED) ? Code::POLICY_VIOLATION
                                                  : Code::LEADER_NOT_AVAILABLE};
}

bool is_by_id(const Call& call, const MetadataRequest::Topic& topic) {
    return call.version >= FIRST_METADATA_BY_ID && (topic.id != NO_TOPIC_ID || !topic.name);
}

TopicSummary topic_by_id(const Call& call, const Uuid& id) {
    const FoundTopic found = call.find_topic(id, Right::SEE);
    return {found.code == Code::NONE ? kafka_topic_name(found.native_name) : std::nullopt, id,
            found};
}

std::vector<TopicSummary> named_topics(Call& call,
                                       const std::vector<MetadataRequest::Topic>& wanted,
                                       bool may_create, bool is_current) {
    const Clock& clock = call.node.env.clock;
    const MonoTime deadline = deadline_after(clock, AUTO_CREATION_TIME_MAX);
    std::vector<TopicSummary> topics;
    topics.reserve(wanted.size());
    std::set<std::string_view> seen;
    std::set<Uuid> seen_ids;
    std::vector<std::size_t> to_create;
    for (const MetadataRequest::Topic& each : wanted) {
        if (is_by_id(call, each)) {
            if (seen_ids.insert(each.id).second) topics.push_back(topic_by_id(call, each.id));
            continue;
        }
        const std::string_view name = each.name.value_or("");
        if (!seen.insert(name).second) continue;
        FoundTopic found = call.find_topic(name, Right::SEE);
        if (found.native_name.empty())
            found.code = each.name ? Code::INVALID_TOPIC_EXCEPTION : Code::INVALID_REQUEST;
        if (found.code == Code::UNKNOWN_TOPIC_OR_PARTITION) {
            if (!is_current) {
                found.code = Code::LEADER_NOT_AVAILABLE;
            } else if (may_create && !call.require(Right::CREATE, found.native_name)) {
                found.code = Code::TOPIC_AUTHORIZATION_FAILED;
            } else if (may_create && is_reserved_topic_name(name)) {
                found.code = Code::INVALID_TOPIC_EXCEPTION;
            } else if (may_create) {
                to_create.push_back(topics.size());
            }
        }
        topics.push_back({std::string(name), found.uuid(), found});
    }
    change_each(call, to_create.size(), [&](Call& own, std::size_t index) {
        TopicSummary& topic = topics[to_create[index]];
        topic.found = clock.now() < deadline
                          ? create_by_use(own, *topic.name, topic.found.native_name)
                          : FoundTopic{Code::LEADER_NOT_AVAILABLE};
        topic.id = topic.found.uuid();
        return topic.found.code == Code::NONE;
    });
    return topics;
}

// Producers then send records without a key to the other partitions.
void show_as_offline(MetadataResponse::Partition& partition) {
    const std::vector<std::int32_t> all = partition.replicas->all;
    partition.code = Code::LEADER_NOT_AVAILABLE;
    partition.leader = -1;
    partition.replicas =
        std::make_shared<MetadataResponse::Replicas>(MetadataResponse::Replicas{all, {}, all});
}

MetadataResponse::Topic describe_topic(const Call& call, const TopicSummary& summary,
                                       const MetadataResponse::Partition& placement) {
    const FoundTopic& found = summary.found;
    MetadataResponse::Topic topic{found.code, summary.name, summary.id};
    topic.partitions.assign(found.partition_count, placement);
    for (std::uint16_t index = 0; index < found.partition_count; ++index) {
        topic.partitions[index].index = index;
        const Partition* log = call.node.partitions.find(found.key(index));
        if (log != nullptr && log->is_offline()) show_as_offline(topic.partitions[index]);
    }
    return topic;
}

Status check_coordinator_key(const Call& call, FindCoordinatorRequest::KeyType type,
                             std::string_view key) {
    if (type == FindCoordinatorRequest::KeyType::TRANSACTION)
        return check_transactional_id(call, Right::SEE, key);
    if (type != FindCoordinatorRequest::KeyType::GROUP)
        return {Code::INVALID_REQUEST, "the key type is not supported"};
    const Result<void> allowed =
        call.access.require(call.has_group_right(Right::SEE, key), "use group", key);
    return allowed.ok() ? Status()
                        : Status{Code::GROUP_AUTHORIZATION_FAILED, allowed.error().detail};
}

// A removed node names the members, and leaves the topics to them. It cannot list all topics, because one may be missing.
MetadataResponse refer_to_members(Call& call, const MetadataRequest& request) {
    MetadataResponse response;
    response.brokers = call.brokers();
    if (!request.topics || response.brokers.empty()) {
        call.close_reason = "this node has been removed from the cluster";
        return {};
    }
    response.cluster_id = to_hex(call.node.promises.cluster_id());
    response.topics.count = request.topics->size();
    response.topics.make = [&request](std::size_t index) {
        const MetadataRequest::Topic& asked = request.topics->at(index);
        return MetadataResponse::Topic{Code::LEADER_NOT_AVAILABLE,
                                       std::optional<std::string>(asked.name), asked.id};
    };
    return response;
}

}  // namespace

MetadataResponse serve(Call& call, const MetadataRequest& request) {
    Node& node = call.node;
    if (node.replica.is_removed()) return refer_to_members(call, request);
    const Result<std::vector<NodeId>> in_sync = node.controller.catch_up(call.fiber);
    const bool is_by_name =
        request.topics && std::ranges::none_of(*request.topics, [&call](const auto& topic) {
            return is_by_id(call, topic);
        });
    // A client would take a missing topic as deleted, and a node that is cut off as the whole cluster.
    if (!in_sync.ok() && (!is_by_name || !node.leader())) {
        call.close_reason = "this node has no current metadata: " + in_sync.error().to_string();
        return {};
    }
    const bool may_create = request.may_create && node.config.kafka_auto_create_topics;
    std::vector<TopicSummary> topics =
        request.topics ? named_topics(call, *request.topics, may_create, in_sync.ok())
                       : visible_topics(call);
    const MetadataResponse::Partition placement =
        placement_of(call, in_sync.ok() ? *in_sync : std::vector<NodeId>());
    MetadataResponse response;
    response.brokers = call.brokers();
    response.cluster_id = to_hex(node.promises.cluster_id());
    response.controller = placement.leader;
    response.topics.count = topics.size();
    response.topics.make = [&call, &request, summaries = std::move(topics),
                            placement](std::size_t index) {
        MetadataResponse::Topic topic = describe_topic(call, summaries[index], placement);
        if (request.wants_topic_operations && topic.name &&
            topic.code != Code::TOPIC_AUTHORIZATION_FAILED)
            topic.operations = topic_operations(call.access.permissions(),
                                                native_topic_name(*topic.name).value_or(""));
        return topic;
    };
    if (request.wants_cluster_operations)
        response.operations = cluster_operations(call.access.permissions());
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
    if (!call.node.replica.is_removed()) {
        if (needs_leader && !call.node.leader()) (void)call.node.controller.catch_up(call.fiber);
        if (call.node.replica.is_cut_off())
            call.close_reason = "this node is cut off from the other nodes";
    }
    const std::optional<BrokerAddress> leader = call.leader();
    for (FindCoordinatorResponse::Found& found : response.coordinators) {
        if (!found.status.ok()) continue;
        if (leader) {
            found.broker = *leader;
        } else {
            found.status = {Code::COORDINATOR_NOT_AVAILABLE,
                            "no leader with a Kafka listener is known"};
        }
    }
    return response;
}

}  // namespace mortar::kafka
