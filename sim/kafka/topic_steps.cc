// Listing, creating, growing and deleting topics, on any node.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

void learn_new_id(Trial& trial, const std::string& name) {
    MetadataRequest request{.may_create = false};
    request.topics.emplace() = {{name}};
    for (const MetadataResponse::Topic& topic :
         trial.talk.call(trial.direct(api::METADATA), request).topics) {
        constexpr Uuid NO_ID = {};
        trial.talk.expect(topic.id != NO_ID && trial.talk.topic_ids().name_of(topic.id).empty(),
                          "a topic that was created exists, with a new id");
        trial.talk.topic_ids().learn(name, topic.id);
    }
}

void add_topic(Trial& trial, const std::string& name, std::int32_t partition_count,
               const std::vector<ConfigChange>& settings = {}) {
    trial.model.topics[name] = {
        std::vector<ModelPartition>(static_cast<std::size_t>(partition_count)), as_map(settings),
        trial.model.leader_epoch};
    learn_new_id(trial, name);
}

void remove_topic(Trial& trial, const std::string& name) {
    trial.model.topics.erase(name);
    for (auto& [group_name, group] : trial.model.groups) {
        std::erase_if(group.offsets,
                      [&name](const auto& each) { return each.first.first == name; });
        if (group.modern) group.modern->on_topic_deleted(name, trial.unique_text());
    }
    trial.talk.topic_ids().learn(GONE_TOPIC, trial.talk.topic_ids().id_of(name));
    trial.forget_topic_id(name);
}

std::int32_t topic_operations(const ClusterModel& model, std::size_t token,
                              const std::string& name) {
    if (model.users.contains(token))
        return model.acls.operations(model.users.at(token), acl::TOPIC, name);
    std::int32_t operations = MAY_DESCRIBE | MAY_DESCRIBE_CONFIGS;
    if (model.may(token, Need::CONSUME, name)) operations |= MAY_READ;
    if (model.may(token, Need::PUBLISH, name)) operations |= MAY_WRITE;
    if (model.may(token, Need::ADMINISTER, name))
        operations |= MAY_CREATE | MAY_DELETE | MAY_ALTER | MAY_ALTER_CONFIGS;
    return operations;
}

MetadataResponse::Topic predict_topic(Trial& trial, Route route, const MetadataRequest& request,
                                      const MetadataRequest::Topic& asked) {
    const TopicIds& ids = trial.talk.topic_ids();
    const std::string name = asked.name.value_or(ids.name_of(asked.id));
    const Code error = trial.model.topic_error(route.token, Need::SEE, name, !asked.name);
    if (error == UNKNOWN_TOPIC_OR_PARTITION && request.may_create && trial.creates_by_use)
        return {TOPIC_AUTHORIZATION_FAILED, name};
    if (error != NO_ERROR) return {error, asked.name, asked.id};
    MetadataResponse::Topic topic{NO_ERROR, name, ids.id_of(name)};
    if (request.wants_topic_operations)
        topic.operations = topic_operations(trial.model, route.token, name);
    const auto replicas = std::make_shared<MetadataResponse::Replicas>();
    replicas->all = {1, 2, 3};
    replicas->all.resize(trial.cluster.brokers().size());
    for (std::int32_t index = 0; index < std::ssize(trial.model.topics[name].partitions); ++index)
        topic.partitions.push_back({NO_ERROR, index, trial.endpoint(trial.leader).node_id,
                                    trial.model.leader_epoch, replicas});
    return topic;
}

void check_metadata(Trial& trial, Route route, const MetadataRequest& request) {
    ClusterModel& model = trial.model;
    const ExchangePtr exchange = trial.talk.send(route, request);
    trial.talk.await(*exchange, Conversation::PATIENCE);
    MetadataResponse predicted{.controller = trial.endpoint(trial.leader).node_id};
    for (const MetadataRequest::Topic& asked :
         request.topics.value_or(std::vector<MetadataRequest::Topic>())) {
        if (request.may_create && trial.creates_by_use && asked.name &&
            model.may(route.token, Need::SEE, *asked.name) &&
            model.topic_error(route.token, Need::CREATE, *asked.name) == UNKNOWN_TOPIC_OR_PARTITION)
            add_topic(trial, *asked.name, DEFAULT_PARTITION_COUNT);
        predicted.topics.push_back(predict_topic(trial, route, request, asked));
    }
    auto seen = trial.talk.receive<MetadataRequest>(*exchange);
    for (MetadataResponse::Topic& topic : seen.topics) {
        if (topic.code != NO_ERROR) topic.operations = INT32_MIN;
    }
    if (!request.topics || (route.version == 0 && request.topics->empty())) {
        for (const auto& [name, topic] : model.topics) {
            if (model.may(route.token, Need::SEE, name))
                predicted.topics.push_back(predict_topic(trial, route, request, {name}));
        }
        std::ranges::sort(seen.topics, {}, &MetadataResponse::Topic::name);
    }
    for (std::size_t broker = 0; broker < trial.cluster.brokers().size(); ++broker) {
        const BrokerAddress endpoint = trial.endpoint(broker);
        const auto is_it = [&](const auto& each) { return each.node_id == endpoint.node_id; };
        if (trial.is_settled() || broker == trial.leader ||
            std::ranges::any_of(seen.brokers, is_it))
            predicted.brokers.push_back(endpoint);
    }
    trial.talk.compare(predicted, seen);
}

CreateTopicsRequest::Topic draw_new_topic(Trial& trial, const std::string& name) {
    CreateTopicsRequest::Topic topic{name,
                                     trial.one_of({-1, -1, 1, 1, 3, 3, 0, 65'537}),
                                     trial.one_of<std::int16_t>({-1, -1, -1, -1, 1, 3, 0, 4}),
                                     {},
                                     draw_settings(trial)};
    if (trial.rng.one_in(6))
        topic = {name,
                 trial.one_of({-1, -1, 1}),
                 -1,
                 {{trial.one_of({0, 0, 1}), {trial.one_of({1, 1, 9})}}}};
    return topic;
}

Code shape_error(const Trial& trial, const CreateTopicsRequest::Topic& topic) {
    for (const CreateTopicsRequest::Assignment& placement : topic.assignments) {
        if (topic.partition_count != -1) return INVALID_REQUEST;
        if (placement.index != 0 || placement.nodes != std::vector{1})
            return INVALID_REPLICA_ASSIGNMENT;
    }
    if (topic.replication_factor == 0 ||
        topic.replication_factor > std::ssize(trial.cluster.brokers()))
        return INVALID_REPLICATION_FACTOR;
    if (topic.partition_count == 0 || topic.partition_count > UINT16_MAX) return INVALID_PARTITIONS;
    return are_valid(topic.configs) ? NO_ERROR : INVALID_CONFIG;
}

CreateTopicsResponse::Topic predict_creation(Trial& trial, Route route,
                                             const CreateTopicsRequest& request,
                                             const CreateTopicsRequest::Topic& topic) {
    if (std::ranges::count(request.topics, topic.name, &CreateTopicsRequest::Topic::name) > 1)
        return {topic.name, {INVALID_REQUEST}};
    if (topic.name.find('$') != std::string::npos) return {topic.name, {INVALID_TOPIC_EXCEPTION}};
    if (!trial.model.may(route.token, Need::CREATE, topic.name))
        return {topic.name, {TOPIC_AUTHORIZATION_FAILED}};
    if (trial.model.topics.contains(topic.name)) return {topic.name, {TOPIC_ALREADY_EXISTS}};
    CreateTopicsResponse::Topic created{topic.name, {shape_error(trial, topic)}};
    std::int32_t count =
        topic.partition_count == -1 ? DEFAULT_PARTITION_COUNT : topic.partition_count;
    if (!topic.assignments.empty()) count = 1;
    if (created.status.code != NO_ERROR) return created;
    created.partition_count = count;
    for (const auto& [name, value] : as_map(topic.configs))
        created.configs.push_back({.name = name, .value = value, .source = ConfigSource::TOPIC});
    if (!request.validate_only) {
        add_topic(trial, topic.name, created.partition_count, topic.configs);
        created.id = trial.talk.topic_ids().id_of(topic.name);
    }
    if (!trial.model.may(route.token, Need::SEE_SETTINGS, topic.name))
        return {topic.name, {NO_ERROR}, created.id};
    return created;
}

void create_topics(Trial& trial, Route route, const CreateTopicsRequest& request) {
    const ExchangePtr exchange = trial.talk.send(route, request);
    trial.talk.await(*exchange, Conversation::PATIENCE);
    CreateTopicsResponse predicted;
    Names named;
    for (const CreateTopicsRequest::Topic& topic : request.topics) {
        if (named.insert(topic.name).second)
            predicted.topics.push_back(predict_creation(trial, route, request, topic));
    }
    auto seen = trial.talk.receive<CreateTopicsRequest>(*exchange);
    for (CreateTopicsResponse::Topic& topic : seen.topics)
        std::erase_if(topic.configs,
                      [](const auto& each) { return each.source != ConfigSource::TOPIC; });
    trial.talk.compare(predicted, seen);
}

Code predict_growth(Trial& trial, Route route, const CreatePartitionsRequest::Topic& topic,
                    bool only_validates) {
    if (const Code error = trial.model.topic_error(route.token, Need::GROW, topic.name);
        error != NO_ERROR)
        return error;
    std::vector<ModelPartition>& partitions = trial.model.topics[topic.name].partitions;
    const std::int64_t added_count = topic.total - std::ssize(partitions);
    if (added_count <= 0 || topic.total > UINT16_MAX) return INVALID_PARTITIONS;
    if (topic.assignments && (added_count != 1 || topic.assignments->front() != std::vector{1}))
        return INVALID_REPLICA_ASSIGNMENT;
    if (!only_validates) partitions.resize(static_cast<std::size_t>(topic.total));
    return NO_ERROR;
}

}  // namespace

void step_metadata(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::METADATA);
    MetadataRequest request{.may_create = route.version < 4 || trial.rng.one_in(2),
                            .wants_topic_operations = trial.rng.one_in(2)};
    if (route.version > 0 && trial.rng.one_in(3)) return check_metadata(trial, route, request);
    std::vector<MetadataRequest::Topic>& topics = request.topics.emplace();
    const bool is_by_id = route.version >= 12 && trial.rng.one_in(2);
    for (const std::string& name : trial.rng.one_in(8) ? Names() : trial.draw_topics()) {
        if (is_by_id) topics.push_back({{}, trial.talk.topic_ids().id_of(name)});
        if (!is_by_id && name != GONE_TOPIC) topics.push_back({name});
    }
    check_metadata(trial, route, request);
}

void read_back_topics(Trial& trial) {
    check_metadata(trial, trial.direct(api::METADATA), {.may_create = false});
}

void step_create_topics(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::CREATE_TOPICS);
    CreateTopicsRequest request{.validate_only = trial.rng.one_in(5),
                                .timeout_ms = ADMIN_TIMEOUT_MS};
    for (const char* name : TRIAL_TOPICS) {
        if (!trial.model.topics.contains(name) || trial.rng.one_in(4))
            request.topics.push_back(draw_new_topic(trial, name));
    }
    if (trial.rng.one_in(6))
        request.topics.push_back({trial.one_of({"$kafka.offsets", trial.any_of(TRIAL_TOPICS)})});
    create_topics(trial, route, as_sent(request, route));
}

void create_missing_topics(Trial& trial) {
    CreateTopicsRequest request{.timeout_ms = ADMIN_TIMEOUT_MS};
    for (const char* name : TRIAL_TOPICS)
        request.topics.push_back(
            {name, trial.number(trial.has_transactions ? 2 : 1, trial.has_modern_groups ? 5 : 2)});
    create_topics(trial, trial.direct(api::CREATE_TOPICS), request);
}

void step_race_for_a_topic(Trial& trial) {
    const std::string name = trial.any_of(TRIAL_TOPICS);
    if (trial.model.topics.contains(name)) return;
    std::vector<std::pair<CreateTopicsRequest::Topic, ExchangePtr>> rivals;
    for (const char* flush_ms : {"1", "2"}) {
        const CreateTopicsRequest::Topic topic{
            name, trial.number(1, 2), -1, {}, {{.name = "flush.ms", .value = flush_ms}}};
        Route route = trial.draw_route_to_any(api::CREATE_TOPICS);
        route.token = 0;
        rivals.emplace_back(
            topic, trial.talk.send(route, CreateTopicsRequest{.topics = {topic},
                                                              .timeout_ms = ADMIN_TIMEOUT_MS}));
    }
    std::map<Code, CreateTopicsRequest::Topic> by_error;
    for (const auto& [topic, exchange] : rivals) {
        for (const auto& created : trial.talk.receive<CreateTopicsRequest>(*exchange).topics)
            by_error[created.status.code] = topic;
    }
    trial.talk.expect(by_error.contains(NO_ERROR) && by_error.contains(TOPIC_ALREADY_EXISTS),
                      "of two creations at once, one succeeds and the other finds the topic");
    if (trial.goes_on())
        add_topic(trial, name, by_error[NO_ERROR].partition_count, by_error[NO_ERROR].configs);
}

void step_create_partitions(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::CREATE_PARTITIONS);
    CreatePartitionsRequest request{.validate_only = trial.rng.one_in(4),
                                    .timeout_ms = ADMIN_TIMEOUT_MS};
    CreatePartitionsResponse predicted;
    for (const std::string& name : trial.draw_topics()) {
        CreatePartitionsRequest::Topic topic{name, trial.one_of({1, 2, 2, 3, 3, 65'540})};
        if (trial.rng.one_in(3)) topic.assignments.emplace(1).front() = {trial.one_of({1, 9})};
        request.topics.push_back(topic);
        predicted.topics.push_back(
            {name, {predict_growth(trial, route, topic, request.validate_only)}});
    }
    trial.talk.check(route, request, predicted);
}

void step_delete_topics(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::DELETE_TOPICS);
    const bool is_by_id = route.version >= 6 && trial.rng.one_in(2);
    const Names names = trial.draw_topics();
    DeleteTopicsRequest request{{names.begin(), names.end()}, {}, ADMIN_TIMEOUT_MS};
    DeleteTopicsResponse predicted;
    for (const std::string& name : names) {
        request.topics.push_back(
            is_by_id ? DeleteTopicsRequest::Topic{{}, trial.talk.topic_ids().id_of(name)}
                     : DeleteTopicsRequest::Topic{name});
        const Need need = trial.model.may(route.token, Need::SEE, name) ? Need::DELETE : Need::SEE;
        const Code error = trial.model.topic_error(route.token, need, name, is_by_id);
        predicted.topics.push_back(
            {is_by_id && error != NO_ERROR ? NullableString() : name, {error}});
    }
    trial.talk.check(route, request, predicted);
    for (const auto& [name, status, id] : predicted.topics) {
        if (!status.ok()) continue;
        trial.expect_synced();
        remove_topic(trial, name.value());
    }
}

}  // namespace mortar::sim::kafka_wire
