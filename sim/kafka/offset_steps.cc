// Committing, fetching and deleting a group's offsets.
#include <algorithm>

#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::size_t COMMIT_METADATA_BYTES_MAX = 4096;

// What the entries get that are valid by themselves.
Code commit_error(Trial& trial, Route route, const MemberClaim& claim, const Names& topics,
                  const Partitions& partitions) {
    if (!trial.model.may_add_topics(route.token, claim.group, topics))
        return GROUP_AUTHORIZATION_FAILED;
    if (const ModernGroup* group = trial.model.find_modern(claim.group))
        return group->commit_error(claim, route.version, partitions);
    if (ModelGroup* group = trial.model.find_group(claim.group))
        return group->classic.admit_commit(claim, trial.now());
    if (claim.generation < 0) return NO_ERROR;
    return route.version >= 9 ? GROUP_ID_NOT_FOUND : ILLEGAL_GENERATION;
}

OffsetFetchResponse::Partition as_fetched(const Trial& trial, const std::string& topic,
                                          OffsetFetchResponse::Partition offset) {
    const bool predates_topic =
        offset.leader_epoch > 0 && offset.leader_epoch < trial.model.topics.at(topic).created_epoch;
    if (predates_topic || offset.leader_epoch > trial.model.leader_epoch) offset.leader_epoch = -1;
    return offset;
}

OffsetFetchResponse::Group predict_offsets(Trial& trial, Route route,
                                           const OffsetFetchRequest::Group& asked) {
    OffsetFetchResponse::Group predicted{asked.name,
                                         trial.group_error(route, Need::SEE, asked.name)};
    const ModernGroup* modern = trial.model.find_modern(asked.name);
    if (predicted.code == NO_ERROR && modern != nullptr)
        predicted.code = modern->fetch_error(asked);
    MORTAR_SOMETIMES(predicted.code == COORDINATOR_NOT_AVAILABLE,
                     "kafka model: an OffsetFetch depends on an unidentified member");
    // Older Java clients give up an OffsetFetch that gets the first of these.
    if (predicted.code == COORDINATOR_NOT_AVAILABLE) predicted.code = COORDINATOR_LOAD_IN_PROGRESS;
    if (predicted.code != NO_ERROR && route.version >= 2) return predicted;
    const ModelGroup* group = trial.model.find_group(asked.name);
    if (!asked.topics) {
        if (group == nullptr) return predicted;
        for (const auto& [where, offset] : group->offsets) {
            if (trial.model.may(route.token, Need::SEE, where.first))
                add_partition(predicted.topics, where.first,
                              as_fetched(trial, where.first, offset));
        }
        return predicted;
    }
    for (const auto& [name, indexes, topic_id] : *asked.topics) {
        Code error = predicted.code;
        if (error == NO_ERROR)
            error = trial.model.topic_error(route.token, Need::SEE, name,
                                            route.version >= api::OFFSET_FETCH.topic_ids_since);
        if (error == UNKNOWN_TOPIC_OR_PARTITION) error = NO_ERROR;
        for (const std::int32_t index : indexes) {
            const bool exists =
                error == NO_ERROR && group != nullptr && group->offsets.contains({name, index});
            add_partition(predicted.topics, name,
                          exists ? as_fetched(trial, name, group->offsets.at({name, index}))
                                 : OffsetFetchResponse::Partition{.index = index, .code = error});
        }
    }
    return predicted;
}

void fetch_offsets(Trial& trial, Route route, const OffsetFetchRequest& request) {
    OffsetFetchResponse predicted;
    for (const OffsetFetchRequest::Group& asked : request.groups)
        predicted.groups.push_back(predict_offsets(trial, route, asked));
    auto seen = trial.talk.call(route, request);
    for (OffsetFetchResponse::Group& group : seen.groups) {
        std::ranges::sort(group.topics, {}, &ByTopic<OffsetFetchResponse::Partition>::name);
        // A refusal may list the partitions, but no offset.
        if (group.code == NO_ERROR) continue;
        std::erase_if(group.topics, [](const auto& topic) {
            return std::ranges::all_of(topic.partitions,
                                       [](const auto& each) { return each.offset == -1; });
        });
    }
    trial.talk.compare(predicted, seen);
}

// Until all members share the group's protocol, any topic may be in use.
bool may_be_subscribed(const ModelGroup& group, const std::string& topic) {
    const ClassicGroup::Generation& current = group.classic.current();
    return group.subscriptions().contains(topic) ||
           std::ranges::any_of(current.members, [&](const auto& each) {
               return !each.second.subscription(current.protocol);
           });
}

Code offset_deletion_error(const ModelGroup* group) {
    if (group == nullptr) return GROUP_ID_NOT_FOUND;
    const ClassicGroup::Generation& current = group->classic.current();
    return current.members.empty() || current.protocol_type == "consumer" ? NO_ERROR
                                                                          : NON_EMPTY_GROUP;
}

}  // namespace

void step_commit(Trial& trial) {
    OffsetCommitRequest request{draw_claim(trial)};
    if (trial.rng.one_in(8)) request.claim = {request.claim.group};
    for (const auto& [name, index] : trial.draw_partitions()) {
        NullableString metadata = trial.one_of<NullableString>({std::nullopt, trial.unique_text()});
        // These also make the offsets topic grow until it is compacted.
        if (trial.rng.one_in(8))
            metadata = std::string(COMMIT_METADATA_BYTES_MAX + trial.rng.below(2), 'm');
        add_partition(request.topics, name,
                      {index, trial.rng.one_in(16) ? INT64_MAX / 3 : trial.number(0, 6),
                       trial.number(-1, 2), metadata});
    }
    const Route route = trial.draw_route(api::OFFSET_COMMIT);
    commit_offsets(trial, route, as_sent(request, route));
}

void commit_offsets(Trial& trial, Route route, const OffsetCommitRequest& request) {
    const Code group_error = trial.group_error(route, Need::MOVE, request.claim.group);
    OffsetCommitResponse predicted;
    std::map<TopicPartition, OffsetFetchResponse::Partition> offsets;
    Names topics;
    Partitions valid;
    for (const auto& [name, partitions, topic_id] : request.topics) {
        for (const OffsetCommitRequest::Partition& each : partitions) {
            const std::string metadata = each.metadata.value_or("");
            Code error = group_error;
            if (error == NO_ERROR)
                error = trial.model.partition_error(
                    route.token, Need::MOVE, {name, each.index},
                    route.version >= api::OFFSET_COMMIT.topic_ids_since);
            if (error == NO_ERROR && metadata.size() > COMMIT_METADATA_BYTES_MAX)
                error = OFFSET_METADATA_TOO_LARGE;
            add_partition(predicted.topics, name, {each.index, error});
            if (error != NO_ERROR) continue;
            offsets[{name, each.index}] = {each.index, NO_ERROR, each.offset, each.leader_epoch,
                                           metadata};
            topics.insert(name);
            valid.emplace(name, each.index);
        }
    }
    const Code error = group_error != NO_ERROR
                           ? group_error
                           : commit_error(trial, route, request.claim, topics, valid);
    for (auto& topic : predicted.topics) {
        for (PartitionCode& each : topic.partitions)
            each.code = each.code == NO_ERROR ? error : each.code;
    }
    trial.talk.check(route, request, predicted);
    if (error != NO_ERROR || offsets.empty()) return;
    trial.expect_synced();
    ModelGroup& group = trial.model.find_or_add_group(request.claim.group);
    group.has_committed = true;
    offsets.merge(group.offsets);
    group.offsets = std::move(offsets);
}

void step_fetch_offsets(Trial& trial) {
    const Route route = trial.draw_route(api::OFFSET_FETCH);
    OffsetFetchRequest request;
    for (const std::string& group : trial.draw_groups()) {
        request.groups.push_back({group});
        if (route.version < 2 || !trial.rng.one_in(3))
            request.groups.back().topics = by_topic(trial.draw_partitions());
    }
    if (trial.has_modern_groups && !trial.rng.one_in(4)) {
        const MemberClaim claim = draw_claim(trial);
        request.groups = {{claim.group, request.groups.front().topics, claim.member.member_id,
                           claim.generation + trial.one_of({-1, 0, 0, 1})}};
    }
    fetch_offsets(trial, route, as_sent(request, route));
}

void read_back_offsets(Trial& trial) {
    read_offsets_as(trial, 0);
}

void read_offsets_as(Trial& trial, std::size_t token) {
    OffsetFetchRequest request;
    for (const char* group : TRIAL_GROUPS)
        request.groups.push_back({group});
    fetch_offsets(trial, {token, trial.leader, api::OFFSET_FETCH.version_max}, request);
}

void step_delete_offsets(Trial& trial) {
    const Route route = trial.draw_route(api::OFFSET_DELETE);
    const std::vector<TopicPartition> partitions = trial.draw_partitions();
    const OffsetDeleteRequest request{trial.any_of(TRIAL_GROUPS), by_topic(partitions)};
    ModelGroup* group = trial.model.find_group(request.group);
    OffsetDeleteResponse predicted{trial.group_error(route, Need::DELETE, request.group)};
    if (predicted.code == NO_ERROR) predicted.code = offset_deletion_error(group);
    if (predicted.code != NO_ERROR) return trial.talk.check(route, request, predicted);
    std::size_t deleted_count = 0;
    for (const TopicPartition& partition : partitions) {
        Code error = trial.model.partition_error(route.token, Need::MOVE, partition);
        if (error == NO_ERROR && may_be_subscribed(*group, partition.first))
            error = GROUP_SUBSCRIBED_TO_TOPIC;
        if (error == NO_ERROR) deleted_count += group->offsets.erase(partition);
        add_partition(predicted.topics, partition.first, {partition.second, error});
    }
    trial.talk.check(route, request, predicted);
    if (deleted_count > 0) trial.expect_synced();
}

}  // namespace mortar::sim::kafka_wire
