#include "core/kafka/server/shares/share_queues.h"

#include <fmt/format.h>

#include "core/deliver/dead_letter_route.h"
#include "core/deliver/group_admin.h"
#include "core/fiber/deadline.h"
#include "core/kafka/groups/share_group.h"
#include "core/kafka/groups/share_rules.h"
#include "core/service/group_setting_definitions.h"

namespace mortar::kafka {
namespace {

// A heartbeat creates queues for about so long.
constexpr Duration QUEUE_CREATION_TIME_MAX = seconds(1);

}  // namespace

ShareQueues::ShareQueues(const NodeParts& node, Term& term, WorkQueues& engine)
    : node_(node), term_(term), engine_(engine) {
    const Catalog& catalog = node_.metadata.catalog();
    for (const ConsumerGroup* queue : catalog.share_queues()) {
        if (queue->settings.contains(SETTING_QUEUE_UNUSED)) continue;
        members_awaited_until_[queue->share_group] = deadline_after(
            node_.env.clock, ShareRules(catalog, queue->share_group).session_timeout);
    }
}

Result<void> ShareQueues::wait_loaded(Fiber& fiber) const {
    return engine_.store().wait_loaded(fiber, deadline_after(node_.env.clock, QUORUM_TIMEOUT));
}

const ConsumerGroup* ShareQueues::find(std::string_view group, TopicId topic_id) const {
    return node_.metadata.catalog().find_group(share_queue_name(group, topic_id));
}

Result<std::shared_ptr<GroupProgress>> ShareQueues::open(const ConsumerGroup& queue) const {
    MORTAR_TRY(node_.gate.check_read());
    if (!engine_.store().is_loaded())
        return make_error(ErrorCode::QUORUM_LOST, "the delivery ledger is not loaded yet");
    MORTAR_TRY(engine_.store().open_group(queue));
    std::shared_ptr<GroupProgress> progress = engine_.store().find(queue.group_id);
    if (is_current(*progress)) return progress;
    return make_error(ErrorCode::QUORUM_LOST, "an earlier group with this id is being removed");
}

bool ShareQueues::is_current(const GroupProgress& queue) const {
    const ConsumerGroup* stored = node_.metadata.catalog().find_group(queue.group_id());
    return stored != nullptr && stored->created_by == queue.created_by() && !queue.is_deleted();
}

ShareQueues::KnownBatch& ShareQueues::known_batch(const GroupProgress& queue,
                                                  PartitionIndex partition) {
    const std::size_t hash = std::size_t{queue.group_id().value} * 37 + partition.value;
    KnownBatch& known = known_batches_[hash % known_batches_.size()];
    if (known.queue != queue.created_by() || known.partition != partition)
        known = {queue.created_by(), partition, {}, {}};
    return known;
}

Result<Mutex::Guard> ShareQueues::lock(Fiber& fiber) {
    return changing_.lock(fiber, deadline_after(node_.env.clock, QUORUM_TIMEOUT));
}

Result<void> ShareQueues::check_empty(std::string_view group) const {
    const ShareGroup* found = term_.coordinator.groups().find_share(group);
    if (found == nullptr)
        return make_error(ErrorCode::UNKNOWN_GROUP, "there is no share group of that name");
    if (!found->is_empty())
        return make_error(ErrorCode::GROUP_EXISTS_MISMATCH,
                          "the group has members: stop them first");
    const auto awaited = members_awaited_until_.find(group);
    const MonoTime now = node_.env.clock.now();
    if (awaited == members_awaited_until_.end() || awaited->second <= now) return {};
    return make_error(ErrorCode::GROUP_EXISTS_MISMATCH,
                      fmt::format("the group may have members that have not reached the new "
                                  "leader yet: stop them, and try again in {} s",
                                  (awaited->second - now).to_ms() / 1000 + 1));
}

Result<void> ShareQueues::provide(Fiber& fiber, const std::string& group, const TopicNames& topics,
                                  const std::string& member) {
    const auto in_use = [&](const ConsumerGroup& queue) {
        GroupSettings settings = queue.settings;
        settings.erase(SETTING_QUEUE_UNUSED);
        if (may_adopt_route(node_.metadata.catalog(), queue, member,
                            engine_.store().client_rights()))
            settings[SETTING_ROUTE_MEMBER] = member;
        return settings;
    };
    const auto needs_change = [&](const std::string& name) {
        const Topic* topic = node_.metadata.catalog().find_topic(name);
        if (topic == nullptr) return false;
        const ConsumerGroup* queue = find(group, topic->topic_id);
        return queue == nullptr || in_use(*queue) != queue->settings;
    };
    // A change that is under way may be deleting one.
    if (!changing_.is_locked() && std::ranges::none_of(topics, needs_change)) return {};
    const Mutex::Guard turn = MORTAR_TRY(lock(fiber));
    const MonoTime deadline = deadline_after(node_.env.clock, QUEUE_CREATION_TIME_MAX);
    Result<void> outcome;
    for (const std::string& name : topics) {
        if (!needs_change(name)) continue;
        const TopicId topic_id = node_.metadata.catalog().find_topic(name)->topic_id;
        Result<MutationId> changed = MutationId();
        if (find(group, topic_id) == nullptr) changed = create_queue(fiber, group, topic_id);
        if (changed.ok() && needs_change(name))
            changed = configure_queue(fiber, share_queue_name(group, topic_id), in_use);
        // A topic with an offline partition must not keep the member from its other topics.
        if (!changed.ok()) outcome = changed.error();
        if (outcome.is(ErrorCode::QUOTA_EXCEEDED) || node_.env.clock.now() >= deadline) break;
    }
    return outcome;
}

Result<void> ShareQueues::record_unused(Fiber& fiber, const std::string& group) {
    if (!node_.metadata.catalog().has_format_6() || !check_empty(group).ok()) return {};
    const Mutex::Guard turn = MORTAR_TRY(lock(fiber));
    const auto unused = [&](const ConsumerGroup& queue) -> Result<GroupSettings> {
        MORTAR_TRY(check_empty(group));
        GroupSettings settings = queue.settings;
        settings[SETTING_QUEUE_UNUSED] = "true";
        return settings;
    };
    std::vector<std::string> names;
    for (const ConsumerGroup* queue : node_.metadata.catalog().share_queues(group)) {
        if (!queue->settings.contains(SETTING_QUEUE_UNUSED)) names.push_back(queue->name);
    }
    const MonoTime deadline = deadline_after(node_.env.clock, QUEUE_CREATION_TIME_MAX);
    for (std::size_t i = 0; i < names.size() && node_.env.clock.now() < deadline; ++i)
        MORTAR_TRY(configure_queue(fiber, names[i], unused));
    return {};
}

Result<MutationId> ShareQueues::create_queue(Fiber& fiber, const std::string& group,
                                             TopicId topic_id) {
    MORTAR_ASSERT(changing_.is_locked());
    const std::vector<Sequence> starts = MORTAR_TRY(find_starts(fiber, group, topic_id));
    return node_.metadata.propose(fiber, [&](const Catalog& projected) {
        return plan_creation(projected, group, topic_id, starts);
    });
}

Result<MutationId> ShareQueues::configure_queue(Fiber& fiber, const std::string& name,
                                                const QueueChange& change) {
    MORTAR_ASSERT(changing_.is_locked());
    return node_.metadata.propose(fiber, [&](const Catalog& projected) -> Result<MutationBody> {
        const ConsumerGroup* queue = projected.find_group(name);
        if (queue == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
        GroupSettings settings = MORTAR_TRY(change(*queue));
        return MutationBody(GroupConfigured{GroupKind::NATIVE, name, std::move(settings)});
    });
}

Result<std::vector<Sequence>> ShareQueues::find_starts(Fiber& fiber, std::string_view group,
                                                       TopicId topic_id) {
    const ShareRules rules(node_.metadata.catalog(), group);
    std::vector<Sequence> starts;
    if (rules.start == ShareRules::Start::EARLIEST) return starts;
    // All its records are then later than the subscription, except for the history that a mirror copies.
    const ShareGroup* members = term_.coordinator.groups().find_share(group);
    const Topic* topic = node_.metadata.catalog().find_topic(topic_id);
    if (rules.start == ShareRules::Start::LATEST && members != nullptr && topic != nullptr &&
        members->has_awaited(*topic) && !topic->cleanup.is_mirror)
        return starts;
    LocateRequest request{topic_id, ANY_PARTITION, LocateRequest::Origin::LATEST};
    if (rules.start == ShareRules::Start::BY_AGE) {
        const std::uint64_t now_unix_ms = node_.env.clock.wall_unix_ms();
        request.origin = LocateRequest::Origin::RECORD_TIME;
        request.value = now_unix_ms - std::min(now_unix_ms, rules.start_age_ms);
    }
    // Both end before an open transaction, whose records are then delivered too.
    for (const ReadLocation& found : MORTAR_TRY(term_.reader.locate(fiber, request)))
        starts.emplace_back(found.position.sequence.value - 1);
    return starts;
}

Result<MutationBody> ShareQueues::plan_creation(const Catalog& projected, const std::string& group,
                                                TopicId topic_id,
                                                std::vector<Sequence> starts) const {
    const Topic* topic = projected.find_topic(topic_id);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    if (term_.coordinator.groups().find_share(group) == nullptr)
        return make_error(ErrorCode::UNKNOWN_GROUP, "the group was deleted");
    starts.resize(topic->partition_count);
    GroupCreated created{share_queue_name(group, topic_id), topic_id, std::move(starts)};
    if (!projected.has_format_6()) return MutationBody(std::move(created));
    if (check_empty(group).ok()) created.settings[SETTING_QUEUE_UNUSED] = "true";
    const DeadLetterRoute route = dead_letter_route(projected.settings_of(GroupKind::KAFKA, group));
    if (!route.topic.empty()) created.settings[SETTING_INHERITED_ROUTE] = route.topic;
    return MutationBody(std::move(created));
}

Result<void> ShareQueues::move(Fiber& fiber, const std::string& group, TopicId topic_id,
                               const std::vector<ReadPosition>& positions) {
    MORTAR_TRY(wait_loaded(fiber));
    const Mutex::Guard turn = MORTAR_TRY(lock(fiber));
    MORTAR_TRY(term_.view.wait_for_readable_ends(fiber, topic_id, partitions_of(positions)));
    std::vector<Sequence> starts;
    if (find(group, topic_id) == nullptr) starts = MORTAR_TRY(find_starts(fiber, group, topic_id));
    const std::string name = share_queue_name(group, topic_id);
    const auto conflicts = [&](const Catalog& projected) {
        const ConsumerGroup* now = find(group, topic_id);
        const ConsumerGroup* then = projected.find_group(name);
        return now == nullptr || then == nullptr ? now != then : *now != *then;
    };
    const auto plan = [&](const Catalog& projected) -> Result<MutationBody> {
        MORTAR_TRY(check_empty(group));
        for (const ReadPosition& position : positions)
            MORTAR_TRY(term_.view.range_at(topic_id, position));
        if (const ConsumerGroup* queue = find(group, topic_id)) return plan_move(*queue, positions);
        starts.resize(MORTAR_TRY(term_.view.find(topic_id))->partition_count);
        for (const auto& [partition, sequence] : positions)
            starts[partition.value] = Sequence(sequence.value - 1);
        return plan_creation(projected, group, topic_id, starts);
    };
    MORTAR_TRY(node_.metadata.propose_after(fiber, conflicts, plan));
    // So that it is reported before a worker fetches. The move is committed, whatever this returns.
    if (const ConsumerGroup* queue = find(group, topic_id)) (void)open(*queue);
    return {};
}

Result<MutationBody> ShareQueues::plan_move(const ConsumerGroup& queue,
                                            const std::vector<ReadPosition>& positions) const {
    std::vector<std::optional<Sequence>> named(queue.start_after.size());
    for (const auto& [partition, sequence] : positions)
        named[partition.value] = Sequence(sequence.value - 1);
    const Topic& topic = *MORTAR_TRY(term_.view.find(queue.topic_id));
    GroupMoved moved{queue.group_id, {}};
    for (const std::optional<Sequence>& start : named) {
        const PartitionIndex partition(static_cast<std::uint16_t>(moved.start_after.size()));
        if (start) {
            moved.start_after.push_back(*start);
            continue;
        }
        const std::shared_ptr<GroupProgress> progress = MORTAR_TRY(open(queue));
        if (partition.value >= progress->partition_count())
            return make_error(ErrorCode::QUORUM_LOST, "the topic is getting partitions: retry");
        moved.start_after.push_back(
            MORTAR_TRY(start_to_keep(progress->partition(partition).book(), topic, partition)));
    }
    MORTAR_ASSERT(moved.start_after.size() == queue.start_after.size());
    return MutationBody(std::move(moved));
}

Result<void> ShareQueues::remove(Fiber& fiber, const std::string& group, TopicId topic_id) {
    const Mutex::Guard turn = MORTAR_TRY(lock(fiber));
    return delete_queue(fiber, group, topic_id);
}

Result<void> ShareQueues::delete_queue(Fiber& fiber, const std::string& group, TopicId topic_id) {
    MORTAR_ASSERT(changing_.is_locked());
    bool is_gone = false;
    const Result<MutationId> deleted =
        node_.metadata.propose(fiber, [&](const Catalog& projected) -> Result<MutationBody> {
            MORTAR_TRY(check_empty(group));
            const ConsumerGroup* queue = projected.find_group(share_queue_name(group, topic_id));
            is_gone = queue == nullptr;
            if (is_gone) return make_error(ErrorCode::NOT_FOUND);
            return MutationBody(GroupDeleted{queue->group_id});
        });
    if (deleted.ok() || (is_gone && deleted.is(ErrorCode::NOT_FOUND))) return {};
    return deleted.error();
}

Result<void> ShareQueues::remove_group(Fiber& fiber, const std::string& group) {
    const Mutex::Guard turn = MORTAR_TRY(lock(fiber));
    std::vector<TopicId> topics;
    for (const ConsumerGroup* queue : node_.metadata.catalog().share_queues(group))
        topics.push_back(queue->topic_id);
    for (const TopicId topic_id : topics)
        MORTAR_TRY(delete_queue(fiber, group, topic_id));
    MORTAR_TRY(check_empty(group));
    GroupRegistry& groups = term_.coordinator.groups();
    // A transaction that began before the group did may have left offsets under its name.
    if (groups.offsets_of(group) == nullptr) {
        groups.erase_group(groups.find(group));
    } else if (term_.coordinator.offsets().delete_group(fiber, group) != Code::NONE) {
        return make_error(ErrorCode::READ_ONLY_DEGRADED, "the deletion was not confirmed");
    }
    return {};
}

}  // namespace mortar::kafka
