// CreateTopics, CreatePartitions and DeleteTopics. Clients send them to the controller, which is the leader.
#include "core/kafka/handlers.h"
#include "core/kafka/settings.h"

namespace mortar::kafka {
namespace {

using NewTopic = CreateTopicsRequest::Topic;
using GrownTopic = CreatePartitionsRequest::Topic;

Status check_replicas(const std::vector<std::int32_t>& nodes, const Config& config) {
    const auto is_named = [&nodes](const PeerConfig& peer) {
        return std::ranges::count(nodes, peer.node_id.value) > 0;
    };
    if (!nodes.empty() && std::ranges::count_if(config.peers, is_named) == std::ssize(nodes))
        return {};
    return {Code::INVALID_REPLICA_ASSIGNMENT, "replicas must be distinct nodes of the cluster"};
}

// Every node holds every partition, so a smaller replication factor is exceeded, and an assignment only counts partitions.
Status check_shape(const NewTopic& topic, const Config& config, std::uint16_t& partition_count) {
    std::int64_t count =
        topic.partition_count == -1 ? config.partition_default_count : topic.partition_count;
    if (!topic.assignments.empty()) {
        if (topic.partition_count != -1 || topic.replication_factor != -1)
            return {Code::INVALID_REQUEST,
                    "an assignment excludes a partition count and a replication factor"};
        std::set<std::int32_t> indexes;
        for (const auto& [index, nodes] : topic.assignments) {
            if (Status known = check_replicas(nodes, config); !known.ok()) return known;
            indexes.insert(index);
        }
        count = std::ssize(topic.assignments);
        if (std::ssize(indexes) != count || *indexes.begin() != 0 || *indexes.rbegin() != count - 1)
            return {Code::INVALID_REPLICA_ASSIGNMENT,
                    "partitions must be numbered consecutively from 0"};
    }
    if (topic.replication_factor != -1 &&
        (topic.replication_factor < 1 || topic.replication_factor > std::ssize(config.peers)))
        return {Code::INVALID_REPLICATION_FACTOR,
                "the replication factor must be from 1 to the number of nodes, which is " +
                    std::to_string(config.peers.size())};
    if (count < 1 || count > PARTITION_COUNT_MAX)
        return {Code::INVALID_PARTITIONS,
                "a topic has 1 to " + std::to_string(PARTITION_COUNT_MAX) + " partitions"};
    partition_count = static_cast<std::uint16_t>(count);
    return {};
}

Result<Status> create_topic(Call& call, const NewTopic& topic, bool validate_only) {
    std::shared_ptr<Term> term = MORTAR_TRY(call.node.terms.enter());
    const FoundTopic found = call.find_topic(topic.name, Right::ADMINISTER);
    if (found.native_name.empty())
        return Status{
            Code::INVALID_TOPIC_EXCEPTION,
            "a name has 1 to 249 ASCII letters, digits, '.', '_' and '-', and is not '.' or '..'"};
    // Applications look for these words.
    const Status exists{Code::TOPIC_ALREADY_EXISTS,
                        "Topic '" + std::string(topic.name) + "' already exists."};
    if (found.code == Code::NONE) return exists;
    if (found.code != Code::UNKNOWN_TOPIC_OR_PARTITION) return Status{found.code};
    std::uint16_t partition_count = 0;
    RetentionChange retention;
    Status status = check_shape(topic, call.node.config, partition_count);
    if (status.ok())
        status = parse_settings(topic.configs, partition_count, call.node.config, retention);
    if (!status.ok() || validate_only) return status;
    if (!MORTAR_TRY(term->serving.topics.create(call.fiber, {found.native_name, partition_count}))
             .is_new)
        return exists;
    if (retention.is_empty()) return status;
    term.reset();  // what follows may wait for the next one
    const Result<void> set =
        call.node.controller.set_retention(call.fiber, found.native_name, retention);
    if (set.ok()) return status;
    // A retry would only learn that the topic exists, so this code is one that clients do not retry.
    return Status{
        Code::UNKNOWN_SERVER_ERROR,
        "the topic was created, but its retention may not be set: " + set.error().to_string()};
}

// An assignment must be valid, but every node gets the new partitions.
Status check_growth(const GrownTopic& topic, const Config& config, std::uint16_t present) {
    if (topic.total <= present || topic.total > PARTITION_COUNT_MAX)
        return {Code::INVALID_PARTITIONS,
                "the topic already has " + std::to_string(present) +
                    " partitions; the new count must be higher, and at most " +
                    std::to_string(PARTITION_COUNT_MAX)};
    if (!topic.assignments) return {};
    if (std::ssize(*topic.assignments) != topic.total - present)
        return {Code::INVALID_REPLICA_ASSIGNMENT, "each new partition needs one assignment"};
    for (const std::vector<std::int32_t>& nodes : *topic.assignments) {
        if (Status known = check_replicas(nodes, config); !known.ok()) return known;
    }
    return {};
}

Result<Status> grow_topic(Call& call, const GrownTopic& topic, bool validate_only) {
    const std::shared_ptr<Term> term = MORTAR_TRY(call.node.terms.enter());
    const FoundTopic found = call.find_topic(topic.name, Right::ADMINISTER);
    if (found.code != Code::NONE) return Status{found.code};
    if (Status status = check_growth(topic, call.node.config, found.partition_count); !status.ok())
        return status;
    const PartitionsAdded growth{found.topic_id, static_cast<std::uint16_t>(topic.total), true};
    MORTAR_TRY(call.node.catalog().validate(growth));
    if (validate_only) return Status();
    const Result<void> added = term->serving.topics.grow(
        call.fiber, {growth.topic_id, growth.partition_count, growth.scales_size_limit});
    call.access.audit(TopicAction::GROW, found.native_name, added.ok() ? nullptr : &added.error());
    // Another request has added more meanwhile.
    if (added.is(ErrorCode::TOPIC_EXISTS_MISMATCH))
        return Status{Code::INVALID_PARTITIONS, added.error().detail};
    if (!added.ok()) return added.error();
    return Status();
}

Result<Status> delete_topic(Call& call, std::string_view name) {
    const std::shared_ptr<Term> term = MORTAR_TRY(call.node.terms.enter());
    const FoundTopic found = call.find_topic(name, Right::ADMINISTER);
    if (found.code != Code::NONE) return Status{found.code};
    const Result<TopicReceipt> deleted =
        term->serving.topics.remove(call.fiber, {found.native_name, found.topic_id});
    call.access.audit(TopicAction::DELETE, found.native_name,
                      deleted.ok() ? nullptr : &deleted.error());
    if (!deleted.ok()) return deleted.error();
    return Status();
}

// Returns the name and outcome of each topic. One that is named twice is refused, and reported once.
template <class Answer, class Item, class NameOf, class Change>
Answer change_topics(const std::vector<Item>& items, const NameOf& name_of, const Change& change) {
    std::map<std::string_view, std::size_t> counts;
    for (const Item& item : items)
        ++counts[std::invoke(name_of, item)];
    Answer response;
    response.topics.reserve(counts.size());
    for (const Item& item : items) {
        const std::string_view name = std::invoke(name_of, item);
        const std::size_t count = std::exchange(counts[name], 0);
        if (count == 0) continue;
        const Result<Status> outcome =
            count == 1 ? change(item) : Status{Code::INVALID_REQUEST, "the topic is named twice"};
        const Status status = outcome.ok() ? *outcome : controller_status(outcome.error());
        response.topics.push_back({std::string(name), status});
    }
    return response;
}

}  // namespace

CreateTopicsResponse serve(Call& call, const CreateTopicsRequest& request) {
    return change_topics<CreateTopicsResponse>(
        request.topics, &NewTopic::name,
        [&](const NewTopic& topic) { return create_topic(call, topic, request.validate_only); });
}

CreatePartitionsResponse serve(Call& call, const CreatePartitionsRequest& request) {
    return change_topics<CreatePartitionsResponse>(
        request.topics, &GrownTopic::name,
        [&](const GrownTopic& topic) { return grow_topic(call, topic, request.validate_only); });
}

DeleteTopicsResponse serve(Call& call, const DeleteTopicsRequest& request) {
    return change_topics<DeleteTopicsResponse>(
        request.names, std::identity(),
        [&call](std::string_view name) { return delete_topic(call, name); });
}

}  // namespace mortar::kafka
