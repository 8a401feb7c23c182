// What native clients do to Kafka groups and their topics.
#include <algorithm>

#include <fmt/format.h>

#include "core/client/admin.h"
#include "sim/acceptance/test_client.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::optional<ErrorCode> ACCEPTED = std::nullopt;

// Nothing if the request is refused.
NullableString ask_directory(Trial& trial, std::size_t token, const wire::GroupRequest& request,
                             std::optional<ErrorCode> predicted) {
    trial.talk.note(fmt::format("token{} sends native GROUP action {} for {}", token,
                                static_cast<int>(request.action), request.name));
    const Result<ByteVector> result =
        TestClient(trial.cluster, trial.talk.secret(token)).send(client::encoded(request));
    trial.talk.expect(
        predicted ? result.is(*predicted) : result.ok(),
        fmt::format("GROUP gets {}, not {}", predicted ? make_error(*predicted).to_string() : "OK",
                    result.ok() ? "OK" : result.error().to_string()));
    return result.ok() && trial.goes_on() ? NullableString(as_string_view(*result)) : std::nullopt;
}

// Unlike a Kafka client, it needs its right for every topic of the group.
std::optional<ErrorCode> directory_error(const ClusterModel& model, std::size_t token, Need need,
                                         const std::string& name) {
    if (!model.groups.contains(name)) return ErrorCode::UNKNOWN_GROUP;
    if (need == Need::SEE && model.tokens.at(token).monitor) return ACCEPTED;
    if (!model.may_name_group(token, Need::MOVE, name) ||
        !model.may_all(token, need == Need::SEE ? Need::MOVE : need, model.topics_of(name)))
        return ErrorCode::NOT_AUTHORIZED;
    // A group that only waits for members to join has nothing to hide yet.
    const bool awaits_workers =
        model.has_workers(name) && model.groups.at(name).classic.current().members.empty();
    MORTAR_SOMETIMES(awaits_workers, "kafka model: a native request meets a group without workers");
    if (model.has_workers(name) && !awaits_workers && !model.has_reserved(token, name) &&
        !model.may(token, Need::MOVE, ""))
        return ErrorCode::NOT_AUTHORIZED;
    if (need == Need::SEE || model.groups.at(name).is_empty()) return ACCEPTED;
    return ErrorCode::GROUP_EXISTS_MISMATCH;
}

void expect_modern_report(Trial& trial, const ConsumerGroupDescribeResponse::Group& group,
                          const std::string& json) {
    const auto count_of = [&json](const std::string& text) {
        std::size_t count = 0;
        for (std::size_t at = json.find(text); at != json.npos; at = json.find(text, at + 1))
            ++count;
        return count;
    };
    const bool is_rebalancing = group.state != "Stable" && group.state != "Empty";
    std::map<std::string, std::size_t> expected = {
        {fmt::format(R"("generation":{},)", group.group_epoch), 1},
        {fmt::format(R"("protocol":"{}")", group.assignor), 1},
        {R"("rebalancing")", is_rebalancing ? 1 : 0}};
    for (std::size_t index = 0; index < group.members.size(); ++index) {
        for (const auto& topic : group.members[index].assignment.topics)
            expected[fmt::format(R"("member":{}}})", index + 1)] += topic.partitions.size();
    }
    for (const auto& [text, count] : expected)
        trial.talk.expect(count_of(text) == count,
                          fmt::format("{} times {} in {}", count, text, json));
}

void move_group(Trial& trial, std::size_t token, const std::string& name) {
    ModelGroup* group = trial.model.find_group(name);
    if (group == nullptr || group->offsets.empty()) return;
    const TopicPartition partition = trial.any_of(group->offsets).first;
    const Topic* topic = trial.native_topic(partition.first);
    if (topic == nullptr) return read_back_topics(trial);
    const ModelPartition& log = trial.model.partition(partition);
    const std::int64_t offset = trial.number(log.start, log.end());
    const wire::Position position{PartitionIndex(static_cast<std::uint16_t>(partition.second)),
                                  Sequence(static_cast<std::uint64_t>(offset + 1))};
    if (ask_directory(
            trial, token,
            {wire::GroupAction::SEEK, GroupKind::KAFKA, name, topic->topic_id, {position}},
            directory_error(trial.model, token, Need::MOVE, name)))
        group->offsets[partition] = {.index = partition.second, .offset = offset};
}

void remove_group(Trial& trial, std::size_t token, const std::string& name) {
    if (ask_directory(trial, token, {wire::GroupAction::DELETE, GroupKind::KAFKA, name},
                      directory_error(trial.model, token, Need::ADMINISTER, name)))
        trial.model.groups.erase(name);
}

}  // namespace

void describe_lag(Trial& trial, std::size_t token, const std::string& name) {
    const NullableString json =
        ask_directory(trial, token, {wire::GroupAction::DESCRIBE, GroupKind::KAFKA, name},
                      directory_error(trial.model, token, Need::SEE, name));
    if (!json) return;
    if (const ModernGroup* group = trial.model.find_modern(name))
        expect_modern_report(trial, group->describe(name), *json);
    for (const auto& [partition, committed] : trial.model.groups.at(name).offsets) {
        const ModelPartition& log = trial.model.partition(partition);
        const std::string entry =
            fmt::format(R"("offset":{},"end_offset":{},"lag":{},)", committed.offset, log.end(),
                        log.end() - std::clamp(committed.offset, log.start, log.end()));
        trial.talk.expect(json->find(entry) != std::string::npos, entry + " in " + *json);
    }
}

void step_operate_on_group(Trial& trial) {
    const std::size_t token = trial.any_of(trial.model.tokens).first;
    const std::string name = trial.any_of(TRIAL_GROUPS);
    trial.one_of({describe_lag, move_group, remove_group})(trial, token, name);
    read_back_offsets(trial);
}

// A group holds everything from its offset on, and all of a partition in which it has no valid one.
void step_purge(Trial& trial) {
    ClusterModel& model = trial.model;
    const std::string name = trial.any_of(TRIAL_TOPICS);
    if (trial.native_topic(name) == nullptr) return;
    for (const TopicPartition& partition : trial.all_partitions()) {
        if (partition.first != name) continue;
        ModelPartition& log = model.partition(partition);
        std::int64_t released = log.end();
        for (const auto& [group_name, group] : model.groups) {
            if (!model.topics_of(group_name).contains(name)) continue;
            const std::int64_t offset =
                group.offsets.contains(partition) ? group.offsets.at(partition).offset : 0;
            released = std::min(released, offset > log.end() ? 0 : offset);
        }
        log.start = std::max(log.start, released);
    }
    trial.talk.note("a native client purges " + name);
    const std::string native_name = trial.native_topic(name)->name;
    trial.talk.expect(TestClient(trial.cluster).purge(native_name).ok(), "a purge succeeds");
    read_back_positions(trial);
}

// The model does not know this topic, so nothing may follow.
void share_a_topic_with_native_clients(Trial& trial) {
    TestClient native(trial.cluster);
    const auto prepare = [&native]() -> Result<void> {
        const PartitionKey log = MORTAR_TRY(native.create_topic("shared"));
        MORTAR_TRY(native.publish(log, 4));
        return native.seek("shared", "native", Sequence(3));
    };
    if (!trial.talk.require(prepare())) return;
    trial.talk.check(trial.direct(api::DELETE_RECORDS),
                     DeleteRecordsRequest{{{"shared", {{0, 3}}}}},
                     {{{"shared", {{.code = POLICY_VIOLATION, .offset = 2, .index = 0}}}}});
    trial.talk.require(
        native.set_policy("shared", {.max_age_ms = 3'600'000, .when_settled = true}));
    trial.talk.check(
        trial.direct(api::ALTER_CONFIGS),
        AlterConfigsRequest{
            {{.name = "shared", .changes = {{.name = "retention.bytes", .value = "0"}}}}},
        {{{.name = "shared"}}});
    trial.talk.expect(trial.native_topic("shared")->retention.policy ==
                          RetentionPolicy{.max_bytes = 1, .when_settled = true},
                      "AlterConfigs replaces the limits of a native policy, and keeps the rest");
}

}  // namespace mortar::sim::kafka_wire
