// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Clients send them to any node.
#include "core/kafka/handlers.h"
#include "core/kafka/settings.h"

namespace mortar::kafka {
namespace {

Status catch_up(Call& call) {
    const Result<std::vector<NodeId>> done = call.node.controller.catch_up(call.fiber);
    return done.ok() ? Status() : Status{Code::REQUEST_TIMED_OUT, done.error().to_string()};
}

Status describe_settings(const Call& call, const DescribeConfigsRequest::Resource& resource,
                         std::vector<Setting>& settings) {
    if (resource.type == ResourceType::TOPIC) {
        const FoundTopic topic = call.find_topic(resource.name, Right::SEE);
        if (topic.native_name.empty()) return {Code::INVALID_TOPIC_EXCEPTION};
        if (topic.code != Code::NONE) return {topic.code};
        settings =
            topic_settings(*call.node.catalog().find_topic(topic.topic_id), call.node.config);
    } else if (resource.type != ResourceType::BROKER) {
        return {Code::INVALID_REQUEST, "only topics and brokers have settings"};
    } else if (!resource.name.empty()) {
        const std::string self = std::to_string(call.node.config.node_id.value);
        if (resource.name != self) return {Code::INVALID_REQUEST, "this is broker " + self};
        settings = broker_settings(call.node.config);
    }
    if (resource.keys && !resource.keys->empty()) {
        std::erase_if(settings, [&keys = *resource.keys](const Setting& each) {
            return std::ranges::count(keys, each.name) == 0;
        });
    }
    return {};
}

DescribeConfigsResponse::Resource describe_resource(
    const Call& call, const Status& current, const DescribeConfigsRequest::Resource& resource) {
    std::vector<Setting> settings;
    const Status status = current.ok() ? describe_settings(call, resource, settings) : current;
    DescribeConfigsResponse::Resource described{
        {status, resource.type, std::string(resource.name)}};
    for (const Setting& setting : settings)
        described.configs.push_back(
            {std::string(setting.name), setting.value, setting.is_read_only,
             setting.is_default ? ConfigSource::DEFAULT : ConfigSource::TOPIC});
    return described;
}

Status alter_settings(Call& call, const AlterConfigsRequest& request,
                      const AlterConfigsRequest::Resource& resource) {
    if (resource.type != ResourceType::TOPIC)
        return {Code::INVALID_REQUEST, "only the settings of a topic can be changed"};
    const FoundTopic topic = call.find_topic(resource.name, Right::ADMINISTER);
    if (topic.code != Code::NONE) return {topic.code};
    for (const ConfigChange& each : resource.changes) {
        if (!each.value && each.operation != ConfigChange::Operation::DELETE)
            return {Code::INVALID_REQUEST, std::string(each.name) + " has no value"};
    }
    RetentionChange change;
    if (!request.is_incremental) change = {0, 0};
    Status parsed =
        parse_settings(resource.changes, topic.partition_count, call.node.config, change);
    if (!parsed.ok() || request.validate_only || change.is_empty()) return parsed;
    const Result<void> altered =
        call.node.controller.set_retention(call.fiber, topic.native_name, change);
    call.access.audit("alter topic", topic.native_name, altered.ok() ? nullptr : &altered.error());
    return altered.ok() ? Status() : controller_status(altered.error());
}

}  // namespace

DescribeConfigsResponse serve(Call& call, const DescribeConfigsRequest& request) {
    const Status current = catch_up(call);
    const auto describe = [&call, &request, current](std::size_t index) {
        return describe_resource(call, current, request.resources[index]);
    };
    return {{request.resources.size(), describe}};
}

AlterConfigsResponse serve(Call& call, const AlterConfigsRequest& request) {
    const Status current = catch_up(call);
    AlterConfigsResponse response;
    response.resources.reserve(request.resources.size());
    std::map<std::pair<ResourceType, std::string_view>, std::size_t> counts;
    for (const AlterConfigsRequest::Resource& resource : request.resources)
        ++counts[{resource.type, resource.name}];
    for (const AlterConfigsRequest::Resource& resource : request.resources) {
        Status status = current;
        if (counts[{resource.type, resource.name}] > 1)
            status = {Code::INVALID_REQUEST, "the resource is named twice"};
        if (status.ok()) status = alter_settings(call, request, resource);
        response.resources.push_back({status, resource.type, std::string(resource.name)});
    }
    return response;
}

}  // namespace mortar::kafka
