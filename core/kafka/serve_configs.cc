// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Clients send them to any node.
#include "core/kafka/call.h"
#include "core/kafka/settings.h"

namespace mortar::kafka {
namespace {

constexpr std::int8_t SOURCE_TOPIC = 1;
constexpr std::int8_t SOURCE_DEFAULT = 5;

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

void write_setting(Call& call, const Setting& setting) {
    Writer& out = call.out;
    out.string(setting.name);
    out.string(setting.value);
    out.boolean(setting.is_read_only);
    if (call.version == 0) out.boolean(setting.is_default);
    if (call.version >= 1) out.i8(setting.is_default ? SOURCE_DEFAULT : SOURCE_TOPIC);
    out.boolean(false);                   // sensitive
    if (call.version >= 1) out.count(0);  // synonyms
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

void write_resource(Writer& out, const Status& status, ResourceType type, std::string_view name) {
    out.code(status.code);
    out.message(status);
    out.i8(static_cast<std::int8_t>(type));
    out.string(name);
}

}  // namespace

void serve(Call& call, const DescribeConfigsRequest& request) {
    const Status current = catch_up(call);
    call.out.throttle_time();
    call.out.count(request.resources.size());
    for (const DescribeConfigsRequest::Resource& resource : request.resources) {
        std::vector<Setting> settings;
        write_resource(call.out,
                       current.ok() ? describe_settings(call, resource, settings) : current,
                       resource.type, resource.name);
        call.out.count(settings.size());
        for (const Setting& setting : settings)
            write_setting(call, setting);
    }
}

void serve(Call& call, const AlterConfigsRequest& request) {
    const Status current = catch_up(call);
    call.out.throttle_time();
    call.out.count(request.resources.size());
    std::map<std::pair<ResourceType, std::string_view>, std::size_t> counts;
    for (const AlterConfigsRequest::Resource& resource : request.resources)
        ++counts[{resource.type, resource.name}];
    for (const AlterConfigsRequest::Resource& resource : request.resources) {
        Status status = current;
        if (counts[{resource.type, resource.name}] > 1)
            status = {Code::INVALID_REQUEST, "the resource is named twice"};
        if (status.ok()) status = alter_settings(call, request, resource);
        write_resource(call.out, status, resource.type, resource.name);
    }
}

}  // namespace mortar::kafka
