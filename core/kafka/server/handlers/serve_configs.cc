// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Clients send them to any node.
#include "core/kafka/protocol/native_state.h"
#include "core/kafka/server/controller/bulk_changes.h"
#include "core/kafka/server/controller/group_configs.h"
#include "core/kafka/server/controller/native_settings.h"
#include "core/kafka/server/controller/settings.h"
#include "core/kafka/server/handlers.h"

namespace mortar::kafka {
namespace {

// Enough for all topics and a broker. It bounds the response to a request that repeats a name.
constexpr std::size_t DESCRIBED_RESOURCE_COUNT_MAX = TOPIC_PAIR_COUNT_MAX + 1;
// More would hold the event loop for too long.
constexpr std::size_t UNPAUSED_RESOURCE_COUNT_MAX = 1024;

Status catch_up(Call& call) {
    const Result<std::vector<NodeId>> done = call.node.controller.catch_up(call.fiber);
    return done.ok() ? Status() : Status{Code::REQUEST_TIMED_OUT, done.error().to_string()};
}

Status describe_native_state(const Call& call, const DescribeConfigsRequest& request,
                             std::vector<DescribedConfig>& settings) {
    // Its size grows with the catalog.
    if (request.resources.size() > 1)
        return {Code::INVALID_REQUEST, "ask for mortarmq.native in a request of its own"};
    Status allowed = call.require_on_cluster(Right::ALTER, "list native groups and tokens");
    if (allowed.ok()) settings = native_settings(call.node.catalog(), call.node.partitions);
    return allowed;
}

Status describe_settings(const Call& call, const DescribeConfigsRequest& request,
                         const DescribeConfigsRequest::Resource& resource,
                         std::vector<DescribedConfig>& settings) {
    if (resource.type == ResourceType::TOPIC) {
        const FoundTopic topic = call.find_topic(resource.name, Right::SEE_SETTINGS);
        if (topic.native_name.empty()) return {Code::INVALID_TOPIC_EXCEPTION};
        if (topic.code != Code::NONE) return {topic.code};
        const Topic& stored = *call.node.catalog().find_topic(topic.topic_id);
        settings = topic_settings(
            with_retention(stored.settings, stored.retention.policy, stored.partition_count),
            call.node.config);
    } else if (resource.type == ResourceType::GROUP) {
        if (Status found = describe_group_settings(call, request, resource.name, settings);
            !found.ok())
            return found;
    } else if (resource.type != ResourceType::BROKER) {
        return {Code::INVALID_REQUEST, "only topics, groups and brokers have settings"};
    } else if (Status allowed =
                   call.require_on_cluster(Right::SEE_SETTINGS, "see a broker's settings");
               !allowed.ok()) {
        return allowed;
    } else if (!resource.name.empty()) {
        const std::string self = std::to_string(call.node.config.node_id.value);
        if (resource.name != self) return {Code::INVALID_REQUEST, "this is broker " + self};
        if (resource.keys && std::ranges::count(*resource.keys, NATIVE_STATE_KEY) > 0)
            return describe_native_state(call, request, settings);
        settings = broker_settings(call.node.config);
    }
    if (resource.keys && !resource.keys->empty()) {
        std::erase_if(settings, [&keys = *resource.keys](const DescribedConfig& each) {
            return std::ranges::count(keys, each.name) == 0;
        });
    }
    return {};
}

DescribeConfigsResponse::Resource describe_resource(const Call& call,
                                                    const DescribeConfigsRequest& request,
                                                    std::size_t index, Status status) {
    const DescribeConfigsRequest::Resource& resource = request.resources[index];
    std::vector<DescribedConfig> settings;
    if (index >= DESCRIBED_RESOURCE_COUNT_MAX)
        status = {Code::INVALID_REQUEST, "a request describes at most 32768 resources"};
    if (status.ok()) status = describe_settings(call, request, resource, settings);
    if (resource.type == ResourceType::TOPIC) {
        for (DescribedConfig& setting : settings) {
            if (request.wants_synonyms) setting.synonyms = synonyms_of(setting, call.node.config);
            if (request.wants_documentation) setting.documentation = documentation_of(setting);
        }
    }
    return {{std::move(status), resource.type, std::string(resource.name)}, std::move(settings)};
}

Status alter_settings(Call& call, const AlterConfigsRequest& request,
                      const AlterConfigsRequest::Resource& resource) {
    if (resource.type == ResourceType::GROUP) return alter_group_settings(call, request, resource);
    if (resource.type != ResourceType::TOPIC)
        return {Code::INVALID_REQUEST, "only the settings of a topic or a group can be changed"};
    const FoundTopic topic = call.find_topic(resource.name, Right::ALTER_SETTINGS);
    if (topic.code != Code::NONE) return {topic.code};
    for (const ConfigChange& each : resource.changes) {
        if (!each.value && each.operation != ConfigChange::Operation::DELETE)
            return {Code::INVALID_REQUEST, std::string(each.name) + " has no value"};
    }
    SettingChanges changes{{}, !request.is_incremental};
    if (Status parsed = parse_settings(resource.changes, changes); !parsed.ok()) return parsed;
    const Catalog& catalog = call.node.catalog();
    const Result<ChangedSettings> preview = preview_settings(
        call.node, catalog.find_topic(topic.topic_id), changes, topic.partition_count);
    if (!preview.ok()) return controller_status(preview.error());
    if (request.validate_only) return {};
    const ControllerCall change = TopicConfiguration{topic.topic_id, std::move(changes)};
    call.access.audit_start(TopicAction::ALTER, topic.native_name);
    const Result<CallOutcome> altered =
        call.node.controller.change(call.fiber, call.requester, change);
    call.access.audit(TopicAction::ALTER, topic.native_name,
                      altered.ok() ? nullptr : &altered.error());
    return altered.ok() ? Status() : controller_status(altered.error());
}

}  // namespace

DescribeConfigsResponse serve(Call& call, const DescribeConfigsRequest& request) {
    const Status current = catch_up(call);
    std::shared_ptr<Quota::Claim> turn;
    if (request.resources.size() > UNPAUSED_RESOURCE_COUNT_MAX) {
        turn = std::make_shared<Quota::Claim>(call.node.description_turn, std::size_t{1});
        if (const Result<void> granted = turn->wait(call.fiber, NEVER); !granted.ok()) {
            call.close_reason = granted.error().to_string();
            return {};
        }
    }
    const auto describe = [&call, &request, current, turn](std::size_t index) {
        if (turn != nullptr) call.node.env.scheduler.yield_if_due(call.fiber);
        return describe_resource(call, request, index, current);
    };
    return {{request.resources.size(), describe}};
}

AlterConfigsResponse serve(Call& call, const AlterConfigsRequest& request) {
    const Status current = catch_up(call);
    AlterConfigsResponse response;
    response.resources.resize(request.resources.size());
    std::map<std::pair<ResourceType, std::string_view>, std::size_t> counts;
    for (const AlterConfigsRequest::Resource& resource : request.resources)
        ++counts[{resource.type, resource.name}];
    change_each(call, request.resources.size(), [&](Call& own, std::size_t index) {
        const AlterConfigsRequest::Resource& resource = request.resources[index];
        Status status = current;
        if (counts[{resource.type, resource.name}] > 1)
            status = {Code::INVALID_REQUEST, "the resource is named twice"};
        if (status.ok()) status = alter_settings(own, request, resource);
        response.resources[index] = {status, resource.type, std::string(resource.name)};
        return status.ok() && !request.validate_only;
    });
    return response;
}

}  // namespace mortar::kafka
