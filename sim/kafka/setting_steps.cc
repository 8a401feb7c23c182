// Changing and describing a topic's settings, on any node.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

struct SettingChoice {
    const char* name;
    const char* value;
    bool is_valid = true;
};
// These show only if a certain batch follows, so they are drawn more often.
constexpr auto ENFORCED_CHOICES = std::to_array<SettingChoice>({
    {"max.message.bytes", "200"},
    {"message.timestamp.type", "LogAppendTime"},
    {"message.timestamp.before.max.ms", "60000"},
    {"message.timestamp.after.max.ms", "60000"},
});
// No limit is so low that retention or compaction would remove a record during the test.
constexpr auto SETTING_CHOICES = std::to_array<SettingChoice>({
    {"retention.ms", "-1"},
    {"retention.ms", "86400000"},
    {"retention.ms", "5000000000"},
    {"retention.bytes", "-1"},
    {"retention.bytes", "10000001"},
    {"retention.bytes", "5000000000"},
    {"max.message.bytes", "1000000"},
    {"message.timestamp.type", "CreateTime"},
    {"cleanup.policy", "delete"},
    {"compression.type", "zstd"},
    {"compression.type", "producer"},
    {"compression.type", "uncompressed"},
    {"compression.type", "gzip"},
    {"compression.type", "snappy"},
    {"compression.type", "lz4"},
    {"segment.ms", "86400000"},
    {"min.insync.replicas", "1"},
    {"cleanup.policy", "compact"},
    {"compression.type", "zip", false},
    {"retention.ms", "-2", false},
    {"cleanup.policy", "compact,delete"},
    {"cleanup.policy", "shrink", false},
    {"retention.bytes", "1k", false},
    {"no.such.setting", "1", false},
});

void describe_configs(Trial& trial, Route route, const DescribeConfigsRequest& request) {
    const ConfigSource own_source = route.version == 0 ? ConfigSource{0} : ConfigSource::TOPIC;
    DescribeConfigsResponse predicted;
    for (const DescribeConfigsRequest::Resource& resource : request.resources) {
        const Code error = trial.model.topic_error(route.token, Need::SEE_SETTINGS, resource.name);
        predicted.resources.push_back({{.status = {error}, .name = resource.name}});
        if (error != NO_ERROR) continue;
        for (const auto& [name, value] : trial.model.topics[resource.name].settings) {
            if (!resource.keys || std::ranges::count(*resource.keys, name) > 0)
                predicted.resources.back().configs.push_back(
                    {.name = name, .value = value, .source = own_source});
        }
    }
    auto seen = trial.talk.call(route, request);
    for (DescribeConfigsResponse::Resource& described : seen.resources)
        std::erase_if(described.configs,
                      [&](const auto& each) { return each.source != own_source; });
    trial.talk.compare(predicted, seen);
}

// Checkers 30 and 50 judge what a policy removes.
void expect_policy(Trial& trial, const std::string& name, const ModelTopic& topic) {
    const auto limit = [&topic](const std::string& key) -> std::uint64_t {
        if (!topic.has_policy("delete")) return 0;
        const auto found = topic.settings.find(key);
        return found == topic.settings.end() || found->second == "-1" ? 0
                                                                      : std::stoull(found->second);
    };
    const Topic* stored = trial.native_topic(name);
    trial.talk.expect(stored != nullptr &&
                          stored->retention.policy ==
                              RetentionPolicy{limit("retention.ms"),
                                              limit("retention.bytes") * topic.partitions.size()},
                      "the retention policy of " + name + " follows from its settings");
}

// changes: one without a value is a deletion.
Code predict_alteration(Trial& trial, Route route, const std::string& name,
                        const std::vector<ConfigChange>& changes) {
    const Code error = trial.model.topic_error(route.token, Need::CONFIGURE, name);
    return error == NO_ERROR && !are_valid(changes) ? INVALID_CONFIG : error;
}

}  // namespace

std::vector<ConfigChange> draw_settings(Trial& trial) {
    std::vector<ConfigChange> settings;
    for (std::int32_t left = trial.number(0, 3); left > 0; --left) {
        const SettingChoice& choice =
            trial.rng.one_in(2) ? trial.any_of(ENFORCED_CHOICES) : trial.any_of(SETTING_CHOICES);
        if (!as_map(settings).contains(choice.name))
            settings.push_back({.name = choice.name, .value = choice.value});
    }
    return settings;
}

bool are_valid(const std::vector<ConfigChange>& settings) {
    for (const ConfigChange& setting : settings) {
        for (const SettingChoice& choice : SETTING_CHOICES) {
            if (!choice.is_valid && setting.name == choice.name && setting.value == choice.value)
                return false;
        }
    }
    return true;
}

std::map<std::string, std::string> as_map(const std::vector<ConfigChange>& settings) {
    std::map<std::string, std::string> values;
    for (const auto& [name, operation, value] : settings)
        values[name] = value.value_or("");
    return values;
}

void step_alter_configs(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::ALTER_CONFIGS);
    AlterConfigsRequest request{.validate_only = trial.rng.one_in(5)};
    AlterConfigsResponse predicted;
    for (const std::string& name : trial.draw_topics()) {
        const std::vector<ConfigChange> settings = draw_settings(trial);
        const Code error = predict_alteration(trial, route, name, settings);
        request.resources.push_back({.name = name, .changes = settings});
        predicted.resources.push_back({.status = {error}, .name = name});
        if (error == NO_ERROR && !request.validate_only)
            trial.model.topics[name].settings = as_map(settings);
    }
    trial.talk.check(route, request, predicted);
    read_back_settings(trial);
}

void step_alter_configs_incrementally(Trial& trial) {
    const Route route = trial.draw_route_to_any(api::INCREMENTAL_ALTER_CONFIGS);
    IncrementalAlterConfigsRequest request;
    request.validate_only = trial.rng.one_in(5);
    IncrementalAlterConfigsResponse predicted;
    for (const std::string& name : trial.draw_topics()) {
        std::vector<ConfigChange> changes = draw_settings(trial);
        request.resources.push_back({.name = name});
        for (auto& [key, operation, value] : changes) {
            if (trial.rng.one_in(3)) value.reset();
            request.resources.back().changes.push_back(
                {key, value ? ConfigChange::Operation::SET : ConfigChange::Operation::DELETE,
                 value});
        }
        predicted.resources.push_back(
            {.status = {predict_alteration(trial, route, name, changes)}, .name = name});
        if (predicted.resources.back().status.code != NO_ERROR || request.validate_only) continue;
        for (const auto& [key, operation, value] : changes) {
            trial.model.topics[name].settings.erase(key);
            if (value) trial.model.topics[name].settings[key] = *value;
        }
    }
    trial.talk.check(route, request, predicted);
    read_back_settings(trial);
}

// Neither change may undo the other.
void step_alter_configs_at_once(Trial& trial) {
    if (trial.model.topics.empty()) return;
    const std::string name = trial.any_of(trial.model.topics).first;
    std::vector<ExchangePtr> exchanges;
    for (const char* key : {"retention.ms", "retention.bytes"}) {
        const std::string value = trial.model.topics[name].settings[key] =
            std::to_string(trial.number(100'000'000, 200'000'000));
        Route route = trial.draw_route_to_any(api::INCREMENTAL_ALTER_CONFIGS);
        route.token = 0;
        IncrementalAlterConfigsRequest request;
        request.resources = {{.name = name, .changes = {{.name = key, .value = value}}}};
        exchanges.push_back(trial.talk.send(route, request));
    }
    for (const ExchangePtr& exchange : exchanges) {
        trial.talk.compare(AlterConfigsResponse{{{.name = name}}},
                           trial.talk.receive<IncrementalAlterConfigsRequest>(*exchange));
        trial.expect_synced();
    }
    read_back_settings(trial);
}

void step_describe_configs(Trial& trial) {
    DescribeConfigsRequest request;
    for (const std::string& name : trial.draw_topics()) {
        request.resources.push_back({.name = name});
        if (trial.rng.one_in(3))
            request.resources.back().keys.emplace() = {"retention.ms",
                                                       trial.any_of(SETTING_CHOICES).name};
    }
    describe_configs(trial, trial.draw_route_to_any(api::DESCRIBE_CONFIGS), request);
}

// From any node, because each must show a change as soon as it is acknowledged.
void read_back_settings(Trial& trial) {
    DescribeConfigsRequest request;
    for (const char* name : TRIAL_TOPICS)
        request.resources.push_back({.name = name});
    Route route = trial.draw_route_to_any(api::DESCRIBE_CONFIGS);
    route.token = 0;
    describe_configs(trial, route, request);
    for (const auto& [name, topic] : trial.model.topics)
        expect_policy(trial, name, topic);
}

}  // namespace mortar::sim::kafka_wire
