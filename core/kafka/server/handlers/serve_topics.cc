// CreateTopics, CreatePartitions and DeleteTopics. Any node validates them, and has the leader carry them out.
#include "core/fiber/deadline.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/controller/bulk_changes.h"
#include "core/kafka/server/controller/settings.h"
#include "core/kafka/server/handlers.h"

namespace mortar::kafka {
namespace {

using NewTopic = CreateTopicsRequest::Topic;
using GrownTopic = CreatePartitionsRequest::Topic;

// A response lists the settings of so many topics. Kafka creates no more in one request.
constexpr std::size_t DESCRIBED_CREATION_COUNT_MAX = 10'000;
constexpr std::int16_t FIRST_CREATION_WITH_SETTINGS = 5;
// Clients wait this long for a response, even if their request names a shorter timeout.
constexpr Duration ADMIN_PATIENCE_MIN = seconds(30);

// Afterwards the catalog is current. Otherwise nothing has been changed, and the client may ask another node.
Status reach_leader(Call& call) {
    const Result<std::vector<NodeId>> reached = call.node.controller.catch_up(call.fiber);
    if (reached.ok()) return {};
    if (reached.is(ErrorCode::METADATA_QUARANTINED)) return controller_status(reached.error());
    return {Code::NOT_CONTROLLER, reached.error().to_string()};
}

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
        topic.partition_count == -1 ? kafka_partition_count(config) : topic.partition_count;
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

Status create_topic(Call& call, const CreateTopicsRequest& request, const NewTopic& topic,
                    CreateTopicsResponse::Topic& result, TopicSettings& stored) {
    const FoundTopic found = call.find_topic(topic.name, Right::CREATE);
    if (found.native_name.empty())
        return Status{
            Code::INVALID_TOPIC_EXCEPTION,
            "a name has 1 to 249 ASCII letters, digits, '.', '_' and '-', and is not '.' or '..'"};
    // Applications look for these words.
    Status exists{Code::TOPIC_ALREADY_EXISTS,
                  "Topic '" + std::string(topic.name) + "' already exists."};
    if (found.code == Code::NONE) return exists;
    if (found.code != Code::UNKNOWN_TOPIC_OR_PARTITION) return Status{found.code};
    if (is_reserved_topic_name(topic.name)) return {Code::INVALID_REQUEST, RESERVED_NAME_REFUSAL};
    std::uint16_t partition_count = 0;
    SettingChanges settings;
    Status status = check_shape(topic, call.node.config, partition_count);
    if (status.ok()) status = parse_settings(topic.configs, settings);
    if (!status.ok()) return status;
    Result<ChangedSettings> preview =
        preview_settings(call.node, nullptr, settings, partition_count);
    if (!preview.ok()) return controller_status(preview.error());
    if (!request.validate_only) {
        call.access.audit_start(TopicAction::CREATE, found.native_name);
        const Result<CallOutcome> created = call.node.controller.change(
            call.fiber, call.requester,
            TopicCreation{found.native_name, partition_count, std::move(settings)},
            milliseconds(request.timeout_ms));
        if (!created.ok()) return controller_status(created.error());
        if (!created->topic.is_new) return exists;
        call.access.audit(TopicAction::CREATE, found.native_name, nullptr);
        result.id =
            uuid_of(created->topic.topic_id, created->topic.created_by, created->topic.id_salt);
    }
    if (!call.has_right(Right::SEE_SETTINGS, found.native_name)) {
        result.configs_code = Code::TOPIC_AUTHORIZATION_FAILED;
        return {};
    }
    result.partition_count = partition_count;
    result.replication_factor = static_cast<std::int16_t>(call.node.config.peers.size());
    stored = std::move(preview->settings);
    return {};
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

Status grow_topic(Call& call, const CreatePartitionsRequest& request, const GrownTopic& topic) {
    const FoundTopic found = call.find_topic(topic.name, Right::ALTER);
    if (found.code != Code::NONE) return Status{found.code};
    if (Status status = check_growth(topic, call.node.config, found.partition_count); !status.ok())
        return status;
    const TopicGrowth growth{found.topic_id, static_cast<std::uint16_t>(topic.total), true};
    const Result<void> valid =
        call.node.catalog().validate(PartitionsAdded{growth.topic_id, growth.partition_count});
    if (!valid.ok()) return controller_status(valid.error());
    if (request.validate_only) return {};
    call.access.audit_start(TopicAction::GROW, found.native_name);
    const Result<CallOutcome> added = call.node.controller.change(
        call.fiber, call.requester, growth, milliseconds(request.timeout_ms));
    call.access.audit(TopicAction::GROW, found.native_name, added.ok() ? nullptr : &added.error());
    // Another request has added more meanwhile.
    if (added.is(ErrorCode::TOPIC_EXISTS_MISMATCH))
        return Status{Code::INVALID_PARTITIONS, added.error().detail};
    return added.ok() ? Status() : controller_status(added.error());
}

// `topic` has the name or the id from the request, and gets the other one.
Status delete_topic(Call& call, Duration timeout, DeleteTopicsResponse::Topic& topic) {
    const bool is_by_id = topic.id != NO_TOPIC_ID;
    if (topic.name.has_value() == is_by_id)
        return {Code::INVALID_REQUEST, "give either the name or the id of a topic"};
    const FoundTopic found = topic.name ? call.find_topic(*topic.name, Right::DELETE)
                                        : call.find_topic(topic.id, Right::DELETE);
    // As in Kafka, an ACL that hides a topic also protects it.
    if (!found.native_name.empty() && !call.require(Right::SEE, found.native_name))
        return {Code::TOPIC_AUTHORIZATION_FAILED};
    if (found.code != Code::NONE) return Status{found.code};
    topic.name = kafka_topic_name(found.native_name);
    topic.id = found.uuid();
    call.access.audit_start(TopicAction::DELETE, found.native_name);
    const Result<CallOutcome> deleted = call.node.controller.change(
        call.fiber, call.requester, TopicDeletion{found.native_name, found.topic_id}, timeout);
    call.access.audit(TopicAction::DELETE, found.native_name,
                      deleted.ok() ? nullptr : &deleted.error());
    if (is_by_id && deleted.is(ErrorCode::UNKNOWN_TOPIC)) return {Code::UNKNOWN_TOPIC_ID};
    return deleted.ok() ? Status() : controller_status(deleted.error());
}

// Even on very slow disks no change starts after this, so that the client still learns which were made.
MonoTime last_start_of(const Clock& clock, std::int32_t timeout_ms) {
    if (timeout_ms <= 0) return NEVER;
    const Duration patience = std::max(milliseconds(timeout_ms), ADMIN_PATIENCE_MIN);
    return deadline_after(clock, patience - patience / 10);
}

// Returns a result for each distinct topic. `change` is given an error if the topic must not be changed, and says whether it was.
template <class Outcome, class Item, class KeyOf, class Change>
std::vector<Outcome> change_topics(Call& call, std::int32_t timeout_ms,
                                   const std::vector<Item>& items, const KeyOf& key_of,
                                   const Change& change) {
    const Clock& clock = call.node.env.clock;
    const MonoTime last_start = last_start_of(clock, timeout_ms);
    Status status = reach_leader(call);
    const Status repeated{Code::INVALID_REQUEST, "the topic is named twice"};
    std::map<std::decay_t<std::invoke_result_t<KeyOf, const Item&>>, std::size_t> counts;
    std::vector<const Item*> distinct;
    for (const Item& item : items) {
        if (++counts[std::invoke(key_of, item)] == 1) distinct.push_back(&item);
    }
    std::vector<Outcome> outcomes(distinct.size());
    change_each(call, distinct.size(), [&](Call& own, std::size_t index) {
        const Item& item = *distinct[index];
        if (clock.now() >= last_start)
            status = {Code::REQUEST_TIMED_OUT, "there was no time left for this topic: retry it"};
        return change(own, item, counts[std::invoke(key_of, item)] == 1 ? status : repeated,
                      outcomes[index]);
    });
    return outcomes;
}

}  // namespace

CreateTopicsResponse serve(Call& call, const CreateTopicsRequest& request) {
    using Created = std::pair<CreateTopicsResponse::Topic, TopicSettings>;
    const auto create = [&](Call& own, const NewTopic& topic, Status status, Created& created) {
        auto& [result, stored] = created;
        result.name = topic.name;
        result.status =
            status.ok() ? create_topic(own, request, topic, result, stored) : std::move(status);
        return result.status.ok() && !request.validate_only;
    };
    std::vector<Created> results =
        change_topics<Created>(call, request.timeout_ms, request.topics, &NewTopic::name, create);
    const std::size_t count = results.size();
    auto with_settings = [&call, owned = std::move(results)](std::size_t index) {
        CreateTopicsResponse::Topic result = owned[index].first;
        if (!result.status.ok() || result.configs_code ||
            call.version < FIRST_CREATION_WITH_SETTINGS)
            return result;
        if (index < DESCRIBED_CREATION_COUNT_MAX) {
            result.configs = topic_settings(owned[index].second, call.node.config);
        } else {
            result.configs_code = Code::POLICY_VIOLATION;
        }
        return result;
    };
    return {{count, std::move(with_settings)}};
}

CreatePartitionsResponse serve(Call& call, const CreatePartitionsRequest& request) {
    CreatePartitionsResponse response;
    using Grown = decltype(response.topics)::value_type;
    const auto grow = [&](Call& own, const GrownTopic& topic, Status status, Grown& grown) {
        if (status.ok()) status = grow_topic(own, request, topic);
        grown = {std::string(topic.name), status};
        return status.ok() && !request.validate_only;
    };
    response.topics =
        change_topics<Grown>(call, request.timeout_ms, request.topics, &GrownTopic::name, grow);
    return response;
}

DeleteTopicsResponse serve(Call& call, const DeleteTopicsRequest& request) {
    using Named = DeleteTopicsRequest::Topic;
    std::vector<Named> topics = request.topics;
    for (const std::string_view name : request.names)
        topics.push_back({name});
    DeleteTopicsResponse response;
    const auto key_of = [](const Named& topic) { return std::pair(topic.name, topic.id); };
    using Deleted = DeleteTopicsResponse::Topic;
    const auto remove = [&](Call& own, const Named& topic, const Status& status, Deleted& result) {
        result = {std::optional<std::string>(topic.name), status, topic.id};
        if (status.ok())
            result.status = delete_topic(own, milliseconds(request.timeout_ms), result);
        return result.status.ok();
    };
    response.topics = change_topics<Deleted>(call, request.timeout_ms, topics, key_of, remove);
    return response;
}

}  // namespace mortar::kafka
