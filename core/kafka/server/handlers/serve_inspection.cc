// What tools and user interfaces ask about the cluster, its disks and its producers. None of these requests changes anything.
#include <set>

#include "core/base/hash.h"
#include "core/kafka/protocol/operations.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/handlers.h"
#include "core/retention/companions.h"

namespace mortar::kafka {
namespace {

// Kafka's name for the metadata log.
constexpr std::string_view QUORUM_TOPIC = "__cluster_metadata";
// In one response.
constexpr std::size_t DESCRIBED_PRODUCER_COUNT_MAX = 250'000;

Status check_monitor(const Call& call) {
    return call.require_on_cluster(Right::SEE, "monitor the cluster");
}

// Visits the partitions on this node, for each topic that Kafka clients can name.
template <class Item, class Visit>
std::vector<TopicResult<Item>> survey_partitions(Call& call, const Visit& visit) {
    std::vector<TopicResult<Item>> topics;
    for (TopicId topic_id; const Topic* topic = call.node.catalog().topic_after(topic_id);) {
        topic_id = topic->topic_id;
        std::optional<std::string> name = kafka_topic_name(topic->name);
        if (!name) continue;
        TopicResult<Item> result{std::move(*name)};
        for (std::uint16_t index = 0; index < topic->partition_count; ++index) {
            const Partition* partition =
                call.node.partitions.find({topic_id, PartitionIndex(index)});
            if (partition != nullptr) visit(result, index, *partition);
        }
        if (!result.partitions.empty()) topics.push_back(std::move(result));
        call.node.env.scheduler.yield_if_due(call.fiber);
    }
    return topics;
}

// A node that does not answer has the log end -1.
DescribeQuorumResponse::Partition describe_quorum(Call& call, NodeId leader) {
    Node& node = call.node;
    DescribeQuorumResponse::Partition quorum{
        .leader = leader.value,
        .leader_epoch = static_cast<std::int32_t>(node.replica.status().leader_epoch.value),
        .high_watermark = static_cast<std::int64_t>(node.catalog().last_mutation().value)};
    const auto ask = [&](NodeId voter) {
        const Result<MutationId> end = node.controller.log_end_of(call.fiber, voter);
        quorum.voters.push_back(
            {voter.value, end.ok() ? static_cast<std::int64_t>(end->value) : -1});
    };
    // A copy, because the members can change while this waits.
    for (const PeerConfig& peer : std::vector(node.config.peers)) {
        if (peer.node_id != leader) ask(peer.node_id);
    }
    ask(leader);  // last, so that no follower seems to be ahead of it
    return quorum;
}

std::vector<DescribeQuorumResponse::Voter> peer_listeners(const Config& config) {
    std::vector<DescribeQuorumResponse::Voter> nodes;
    for (const PeerConfig& peer : config.peers) {
        nodes.push_back({peer.node_id.value});
        if (const Result<ListenAddress> address = parse_address(peer.addr); address.ok())
            nodes.back().listeners.push_back({"PEER", address->host, address->port});
    }
    return nodes;
}

DescribeProducersResponse::Partition describe_producers(const Term& term, PartitionKey key,
                                                        std::size_t& described_count) {
    DescribeProducersResponse::Partition result{key.partition.value};
    const Result<TopicView::Range> range = term.view.range_of(key);
    if (!range.ok()) return {result.index, {partition_code(range.error())}};
    if (described_count >= DESCRIBED_PRODUCER_COUNT_MAX)
        return {result.index,
                {Code::POLICY_VIOLATION, "too many producers: ask for fewer partitions"}};
    for (const BatchWindows::Progress& each : range->partition->windows().batches().progress()) {
        // The top bit stands for the id 0.
        result.producers.push_back({static_cast<std::int64_t>(each.producer_id.value & INT64_MAX),
                                    each.generation, static_cast<std::int32_t>(each.last_number)});
        if (const auto* open = range->partition->transactions().find_open(each.producer_id))
            result.producers.back().transaction_offset = offset_of(open->first);
    }
    described_count += result.producers.size();
    return result;
}

// One node leads every partition, except those that no node can serve.
Code election_outcome(const Partition* partition, ElectLeadersRequest::Type type) {
    if (partition == nullptr || !partition->is_offline()) return Code::ELECTION_NOT_NEEDED;
    return type == ElectLeadersRequest::Type::PREFERRED ? Code::PREFERRED_LEADER_NOT_AVAILABLE
                                                        : Code::ELIGIBLE_LEADERS_NOT_AVAILABLE;
}

}  // namespace

DescribeClusterResponse serve(Call& call, const DescribeClusterRequest& request) {
    using Endpoint = DescribeClusterRequest::Endpoint;
    if (request.endpoint != Endpoint::BROKER)
        return {{request.endpoint == Endpoint::CONTROLLER ? Code::MISMATCHED_ENDPOINT_TYPE
                                                          : Code::UNSUPPORTED_ENDPOINT_TYPE,
                 "this is a broker's endpoint: use bootstrap.servers"}};
    const std::optional<std::vector<NodeId>> in_sync = call.catch_up_or_close();
    if (!in_sync) return {};
    DescribeClusterResponse response{
        {}, to_hex(call.node.promises.cluster_id()), in_sync->front().value};
    response.brokers = call.brokers();
    if (request.wants_operations)
        response.operations = cluster_operations(call.access.permissions());
    return response;
}

DescribeQuorumResponse serve(Call& call, const DescribeQuorumRequest& request) {
    DescribeQuorumResponse response{check_monitor(call)};
    if (!response.status.ok()) return response;
    if (request.topics.size() != 1 || request.topics[0].name != QUORUM_TOPIC ||
        request.topics[0].partitions != std::vector{0}) {
        for (const TopicOf<std::int32_t>& topic : request.topics) {
            response.topics.push_back({std::string(topic.name)});
            for (const std::int32_t index : topic.partitions)
                response.topics.back().partitions.push_back(
                    {index, {Code::UNKNOWN_TOPIC_OR_PARTITION}});
        }
    } else if (const std::optional<std::vector<NodeId>> in_sync = call.catch_up_or_close()) {
        response.topics.push_back(
            {std::string(QUORUM_TOPIC), {describe_quorum(call, in_sync->front())}});
        response.nodes = peer_listeners(call.node.config);
    }
    return response;
}

DescribeLogDirsResponse serve(Call& call, const DescribeLogDirsRequest& request) {
    using Sized = DescribeLogDirsResponse::Partition;
    // It reveals every topic, so a right that the leader has revoked must not count here.
    if (call.access.permissions() != nullptr && !call.catch_up_or_close()) return {};
    DescribeLogDirsResponse response{check_monitor(call).code};
    if (response.code != Code::NONE) return response;
    std::set<std::pair<std::string_view, std::int32_t>> wanted;
    if (request.topics) {
        for (const TopicOf<std::int32_t>& topic : *request.topics) {
            for (const std::int32_t index : topic.partitions)
                wanted.emplace(topic.name, index);
        }
    }
    const auto measure = [&](TopicResult<Sized>& topic, std::int32_t index,
                             const Partition& partition) {
        if (request.topics && !wanted.contains({topic.name, index})) return;
        const PartitionKey key = partition.key();
        const std::uint64_t bytes =
            partition.log().stats().size_bytes +
            companion_bytes(call.node.partitions, *call.node.catalog().find_topic(key.topic_id),
                            key.partition);
        topic.partitions.push_back({index, static_cast<std::int64_t>(bytes)});
    };
    DescribeLogDirsResponse::Directory directory{call.node.config.data_dir,
                                                 survey_partitions<Sized>(call, measure)};
    if (const Result<DiskSpace> space = call.node.env.disk.space(call.fiber); space.ok()) {
        directory.total_bytes = static_cast<std::int64_t>(space->total_bytes);
        directory.usable_bytes = static_cast<std::int64_t>(space->free_bytes);
    }
    response.directories.push_back(std::move(directory));
    return response;
}

DescribeProducersResponse serve(Call& call, const DescribeProducersRequest& request) {
    const Result<std::shared_ptr<Term>> term = call.node.terms.enter();
    DescribeProducersResponse response;
    std::size_t described_count = 0;
    for (const TopicOf<std::int32_t>& asked : request.topics) {
        FoundTopic topic = call.find_topic(term, asked.name, Right::CONSUME);
        if (!native_topic_name(asked.name)) topic.code = Code::INVALID_TOPIC_EXCEPTION;
        response.topics.push_back({std::string(asked.name)});
        for (const std::int32_t index : asked.partitions) {
            DescribeProducersResponse::Partition result{index, {topic.code_of(index)}};
            if (result.status.ok())
                result = describe_producers(**term, topic.key(index), described_count);
            response.topics.back().partitions.push_back(std::move(result));
        }
    }
    return response;
}

ElectLeadersResponse serve(Call& call, const ElectLeadersRequest& request) {
    using Elected = ElectLeadersResponse::Partition;
    using Type = ElectLeadersRequest::Type;
    ElectLeadersResponse response{call.require_on_cluster(Right::ALTER, "elect leaders").code};
    if (request.type != Type::PREFERRED && request.type != Type::UNCLEAN)
        response.code = Code::INVALID_REQUEST;
    if (response.code == Code::NONE && !call.catch_up_or_close()) return response;
    if (!request.topics) {
        const auto report = [&request](TopicResult<Elected>& topic, std::int32_t index,
                                       const Partition& partition) {
            const Code code = election_outcome(&partition, request.type);
            if (code != Code::ELECTION_NOT_NEEDED) topic.partitions.push_back({index, {code}});
        };
        if (response.code == Code::NONE) response.topics = survey_partitions<Elected>(call, report);
        return response;
    }
    for (const TopicOf<std::int32_t>& asked : *request.topics) {
        const FoundTopic topic = response.code == Code::NONE ? call.find_any_topic(asked.name)
                                                             : FoundTopic{response.code};
        response.topics.push_back({std::string(asked.name)});
        for (const std::int32_t index : asked.partitions) {
            Code code = topic.code_of(index);
            if (code == Code::NONE)
                code = election_outcome(call.node.partitions.find(topic.key(index)), request.type);
            response.topics.back().partitions.push_back({index, {code}});
        }
    }
    return response;
}

// Every node stores every partition, so none ever moves.
ListPartitionReassignmentsResponse serve(Call& call, const ListPartitionReassignmentsRequest&) {
    return {check_monitor(call)};
}

// There are no quotas.
DescribeClientQuotasResponse serve(Call& call, const DescribeClientQuotasRequest& request) {
    DescribeClientQuotasResponse response{
        call.require_on_cluster(Right::SEE_SETTINGS, "see quotas")};
    if (!response.status.ok()) return response;
    for (const std::string_view type : request.entity_types) {
        if (type != "user" && type != "client-id" && type != "ip")
            return {{Code::UNSUPPORTED_VERSION, "the entity types are user, client-id and ip"}};
    }
    response.entries.emplace();
    return response;
}

}  // namespace mortar::kafka
