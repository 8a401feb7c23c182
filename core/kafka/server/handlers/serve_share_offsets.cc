// The requests that describe, reset and delete the start offsets of a share group.
#include "core/kafka/groups/group_rights.h"
#include "core/kafka/groups/share_group.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/fetch/leader_epochs.h"
#include "core/kafka/server/group_access.h"
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/shares/share_queues.h"

namespace mortar::kafka {
namespace {

using ShareStart = DescribeShareGroupOffsetsResponse::Partition;

struct OpenedShares {
    Status status;
    std::shared_ptr<Term> term = nullptr;  // null unless the status is OK
};

OpenedShares open_shares(const Call& call, std::string_view group, Right right) {
    if (group.empty() || group.size() > GROUP_NAME_BYTES_MAX)
        return {{Code::INVALID_GROUP_ID, "the name of a share group has 1 to 255 bytes"}};
    const Code code = call.open_group(group, right).code;
    if (code != Code::NONE) return {{code}};
    return {{}, call.node.terms.hold()};
}

Status check_stopped(const GroupRegistry& groups, std::string_view name) {
    const ShareGroup* group = groups.find_share(name);
    if (group == nullptr) return {Code::GROUP_ID_NOT_FOUND, "there is no share group of that name"};
    if (group->is_empty()) return {};
    return {Code::NON_EMPTY_GROUP, "the group has members: stop them first"};
}

// By partition. Empty if the group has no queue for the topic.
Result<std::vector<ShareStart>> read_starts(const Call& call, Term& term, std::string_view group,
                                            TopicId topic_id) {
    ShareQueues& queues = *term.share_queues;
    std::vector<ShareStart> starts;
    if (queues.find(group, topic_id) == nullptr) return starts;
    MORTAR_TRY(queues.wait_loaded(call.fiber));
    const std::vector<PartitionIndex> partitions = MORTAR_TRY(term.view.all_partitions(topic_id));
    MORTAR_TRY(term.view.wait_for_available_ends(call.fiber, topic_id, partitions));
    const ConsumerGroup* queue = queues.find(group, topic_id);
    if (queue == nullptr) return starts;
    MORTAR_TRY(queues.open(*queue));
    for (const Delivery::PartitionState& state :
         queues.engine().store().group_state(queue->group_id)) {
        ShareStart& start = starts.emplace_back(ShareStart{state.partition.value});
        start.start_offset = offset_of(state.ack_floor.next());
        start.leader_epoch = current_epoch(call.node);
        if (!state.last_seq) continue;
        start.lag =
            static_cast<std::int64_t>(sequence_distance(state.ack_floor, state.last_known()) -
                                      state.settled_above_floor - state.jumped_unsent);
    }
    return starts;
}

// indexes: null for all.
Result<TopicResult<ShareStart>> describe_starts(const Call& call, Term& term,
                                                std::string_view group, std::string_view name,
                                                const std::vector<std::int32_t>* indexes) {
    const FoundTopic topic = call.find_topic(name, Right::SEE);
    TopicResult<ShareStart> result{std::string(name), {}, topic.uuid()};
    std::vector<ShareStart> starts;
    if (topic.code == Code::NONE) {
        Result<std::vector<ShareStart>> read = read_starts(call, term, group, topic.topic_id);
        if (!read.ok() && !read.is(ErrorCode::UNKNOWN_TOPIC)) return read.error();
        if (read.ok()) starts = std::move(read).value();
    }
    if (indexes == nullptr) {
        result.partitions = std::move(starts);
        return result;
    }
    for (const std::int32_t index : *indexes) {
        const bool is_known = index >= 0 && std::cmp_less(index, starts.size());
        result.partitions.push_back(is_known ? starts[static_cast<std::size_t>(index)]
                                             : ShareStart{index});
        if (topic.code == Code::TOPIC_AUTHORIZATION_FAILED)
            result.partitions.back().status = {topic.code};
    }
    return result;
}

DescribeShareGroupOffsetsResponse::Group describe_share_offsets(
    const Call& call, const DescribeShareGroupOffsetsRequest::Group& asked) {
    auto [status, term] = open_shares(call, asked.name, Right::SEE);
    DescribeShareGroupOffsetsResponse::Group group{std::string(asked.name), std::move(status)};
    if (term == nullptr) return group;
    std::vector<std::pair<std::string, const std::vector<std::int32_t>*>> topics;
    if (asked.topics) {
        for (const TopicOf<std::int32_t>& topic : *asked.topics)
            topics.emplace_back(topic.name, &topic.partitions);
    } else {
        const Catalog& catalog = call.node.catalog();
        for (const ConsumerGroup* queue : catalog.share_queues(asked.name)) {
            const std::string& native = catalog.find_topic(queue->topic_id)->name;
            if (call.has_right(Right::SEE, native))
                topics.emplace_back(kafka_topic_name(native).value_or(""), nullptr);
        }
    }
    for (const auto& [name, indexes] : topics) {
        Result<TopicResult<ShareStart>> topic =
            describe_starts(call, *term, asked.name, name, indexes);
        if (!topic.ok())
            return {std::string(asked.name),
                    {coordinator_code(topic.error()), topic.error().detail}};
        group.topics.push_back(std::move(topic).value());
        call.node.env.scheduler.yield_if_due(call.fiber);
    }
    return group;
}

// was_empty: before the change. A refusal waits for earlier mutations, and a new leader's wait for members may end meanwhile.
Status share_change_status(const Result<void>& changed, const Term& term, std::string_view group,
                           bool was_empty) {
    if (changed.ok()) return {};
    const Error& error = changed.error();
    if (Status refusal = check_stopped(term.coordinator.groups(), group); !refusal.ok())
        return refusal;
    switch (error.code) {
        case ErrorCode::GROUP_EXISTS_MISMATCH:
            return {was_empty && term.share_queues->check_empty(group).ok() ? Code::INVALID_REQUEST
                                                                            : Code::NON_EMPTY_GROUP,
                    error.detail};
        case ErrorCode::QUOTA_EXCEEDED:
            return {Code::POLICY_VIOLATION, error.detail};
        case ErrorCode::UNKNOWN_TOPIC:
        case ErrorCode::OUT_OF_RANGE:
            return {partition_code(error), error.detail};
        default:
            return {coordinator_code(error), error.detail};
    }
}

// As for an OffsetCommit, a token must not take or block another's group.
bool may_move_shares(const Call& call, const AlterShareGroupOffsetsRequest& request,
                     Coordinator& coordinator) {
    TopicNames topics;
    for (const auto& topic : request.topics) {
        const FoundTopic found = call.find_any_topic(topic.name);
        if (found.code == Code::NONE && call.has_right(Right::CONSUME, found.native_name))
            topics.insert(found.native_name);
    }
    return may_join(call, request.group, std::move(topics), coordinator);
}

Status prepare_share_move(const Call& call, const AlterShareGroupOffsetsRequest& request,
                          Coordinator& coordinator) {
    if (!may_move_shares(call, request, coordinator)) return {Code::GROUP_AUTHORIZATION_FAILED};
    GroupRegistry& groups = coordinator.groups();
    if (groups.find_protocol(request.group) == nullptr) {
        const std::uint64_t token_id = call.access.principal().token_id.value;
        if (!groups.has_memory(true, {token_id, request.group.size()}))
            return {NO_GROUP_MEMORY, "the memory for Kafka groups is full"};
        const auto group = groups.add_share_group(request.group);
        groups.recharge(group, token_id);
        groups.after_change(group);
    }
    return check_stopped(groups, request.group);
}

TopicResult<AlterShareGroupOffsetsResponse::Partition> move_share_topic(
    const Call& call, Term& term, const std::string& group,
    const TopicOf<AlterShareGroupOffsetsRequest::Partition>& asked) {
    const FoundTopic topic = call.find_topic(asked.name, Right::CONSUME);
    TopicResult<AlterShareGroupOffsetsResponse::Partition> result{
        std::string(asked.name), {}, topic.uuid()};
    std::vector<ReadPosition> positions;
    for (const auto& [index, offset] : asked.partitions) {
        result.partitions.push_back({index, {topic.code_of(index)}});
        if (topic.code_of(index) != Code::NONE) continue;
        const PartitionIndex partition = topic.key(index).partition;
        const Sequence trimmed = call.node.catalog()
                                     .find_topic(topic.topic_id)
                                     ->retention.trimmed_through(partition.value);
        const Sequence passed(static_cast<std::uint64_t>(std::max<std::int64_t>(offset, 0)));
        positions.push_back({partition, std::max(passed, trimmed).next()});
    }
    if (positions.empty()) return result;
    const bool was_empty = term.share_queues->check_empty(group).ok();
    call.access.audit_start("move Kafka group", group);
    const Result<void> moved =
        term.share_queues->move(call.fiber, group, topic.topic_id, positions);
    call.access.audit("move Kafka group", group, moved.ok() ? nullptr : &moved.error());
    const Status status = share_change_status(moved, term, group, was_empty);
    for (auto& partition : result.partitions) {
        if (partition.status.ok()) partition.status = status;
    }
    return result;
}

DeleteShareGroupOffsetsResponse::Topic delete_share_topic(const Call& call, Term& term,
                                                          const std::string& group,
                                                          std::string_view name) {
    // A token has the right to delete a group through its topics.
    const FoundTopic topic =
        call.find_topic(name, call.user() != nullptr ? Right::CONSUME : Right::DELETE);
    if (topic.code != Code::NONE) return {std::string(name), {}, {topic.code}};
    if (term.share_queues->find(group, topic.topic_id) == nullptr)
        return {std::string(name),
                {},
                {Code::UNKNOWN_TOPIC_OR_PARTITION, "the group has no offsets in this topic"}};
    const bool was_empty = term.share_queues->check_empty(group).ok();
    call.access.audit_start("delete offsets of Kafka group", group);
    const Result<void> deleted = term.share_queues->remove(call.fiber, group, topic.topic_id);
    call.access.audit("delete offsets of Kafka group", group,
                      deleted.ok() ? nullptr : &deleted.error());
    return {std::string(name), topic.uuid(), share_change_status(deleted, term, group, was_empty)};
}

// Clients look for the coordinator, and retry, only if the whole request has such a code.
void lift_coordinator_error(const Status& part, Status& whole) {
    if (part.code == Code::NOT_COORDINATOR || part.code == Code::COORDINATOR_NOT_AVAILABLE ||
        part.code == Code::COORDINATOR_LOAD_IN_PROGRESS)
        whole = part;
}

}  // namespace

DescribeShareGroupOffsetsResponse serve(Call& call,
                                        const DescribeShareGroupOffsetsRequest& request) {
    DescribeShareGroupOffsetsResponse response;
    std::set<std::string_view> described_whole;
    for (const DescribeShareGroupOffsetsRequest::Group& group : request.groups) {
        // Repeating the name of a large group must not multiply the response.
        if (group.topics || described_whole.insert(group.name).second)
            response.groups.push_back(describe_share_offsets(call, group));
    }
    return response;
}

AlterShareGroupOffsetsResponse serve(Call& call, const AlterShareGroupOffsetsRequest& request) {
    auto [status, term] = open_shares(call, request.group, Right::CONSUME);
    if (status.ok()) status = prepare_share_move(call, request, term->coordinator);
    AlterShareGroupOffsetsResponse response{std::move(status)};
    for (const auto& topic : request.topics) {
        if (!response.status.ok()) break;
        response.topics.push_back(move_share_topic(call, *term, std::string(request.group), topic));
        for (const auto& partition : response.topics.back().partitions)
            lift_coordinator_error(partition.status, response.status);
    }
    return response;
}

DeleteShareGroupOffsetsResponse serve(Call& call, const DeleteShareGroupOffsetsRequest& request) {
    auto [status, term] = open_shares(call, request.group, Right::DELETE);
    if (status.ok()) status = check_stopped(term->coordinator.groups(), request.group);
    DeleteShareGroupOffsetsResponse response{std::move(status)};
    for (const std::string_view name : distinct(request.topics)) {
        if (!response.status.ok()) break;
        response.topics.push_back(
            delete_share_topic(call, *term, std::string(request.group), name));
        lift_coordinator_error(response.topics.back().status, response.status);
    }
    return response;
}

}  // namespace mortar::kafka
