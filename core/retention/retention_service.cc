#include "core/retention/retention_service.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/meta/tier_policy.h"
#include "core/meta/topic_comparison.h"
#include "core/retention/size_preview.h"

namespace mortar {
namespace {

// A following reader sends a READ at least once a second, and finds a new leader within a few.
constexpr std::int64_t READER_HOLD_INTERVALS = 5;
constexpr std::size_t LEADER_PATROL_COUNT = 64;
constexpr std::size_t TOPICS_PER_PASS = 256;
// The step that exceeds it still fits in the mutation.
constexpr std::size_t BATCH_BYTES = MUTATION_PAYLOAD_BYTES_MAX / 2;

std::uint64_t used_count(const Partition* partition, Sequence after, Sequence through) {
    if (partition != nullptr) return partition->used_between(after, through);
    return sequence_distance(std::min(after, through), through);
}

std::uint64_t trimmed_count(PartitionTable& partitions, const Topic& topic) {
    std::uint64_t count = 0;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        count += used_count(partitions.find({topic.topic_id, PartitionIndex(i)}), {},
                            topic.retention.trimmed_through(i));
    }
    return count;
}

// Object storage was turned off, and the operator has agreed that what is only in the store goes.
bool drops_cold_messages(const Topic& topic) {
    return has_cold_messages(topic) && tier_policy(topic.settings).drops_objects;
}

Positions local_starts(const Topic& topic) {
    Positions after(topic.partition_count);
    for (std::size_t i = 0; i < after.size(); ++i)
        after[i] = topic.tier.local_after(i);
    return after;
}

Error leads_no_more() {
    return make_error(ErrorCode::METADATA_READ_ONLY, "this node leads no more");
}

}  // namespace

RetentionService::RetentionService(Env& env, MetadataLog& metadata, PartitionTable& partitions,
                                   GroupStore& store, BackupSource& backups, Duration interval,
                                   Duration idle_hold_time)
    : env_(env),
      metadata_(metadata),
      partitions_(partitions),
      store_(store),
      backups_(backups),
      interval_(interval),
      companions_(partitions),
      limits_(env.clock, metadata, partitions, companions_),
      holds_(env.clock, metadata, partitions, store, backups, interval * READER_HOLD_INTERVALS),
      watch_(env, holds_),
      idle_(env.clock, idle_hold_time),
      agenda_(LEADER_PATROL_COUNT) {}

void RetentionService::start(Group& fibers) {
    MORTAR_ASSERT(store_.is_loaded());
    MORTAR_ASSERT(interval_ > Duration{});
    fibers.spawn("deliver.retention", [this](Fiber& fiber) { run(fiber); });
}

void RetentionService::run(Fiber& fiber) {
    holds_.start();
    for (const auto& [topic_id, topic] : metadata_.catalog().topics()) {
        if (!topic.retention.policy.keeps_everything() || topic.is_companion() ||
            drops_cold_messages(topic))
            agenda_.add(topic_id);
    }
    std::string logged;
    MonoTime next = deadline_after(env_.clock, interval_);
    while (env_.scheduler.sleep_until(fiber, next).ok()) {
        // From the start of the round, because under load its commits can take as long as the interval.
        next = deadline_after(env_.clock, interval_);
        if (is_stopped_) return;
        store_.compact_if_due();
        backups_.end_idle(fiber);
        const Result<void> done = run_round(fiber);
        if (is_stopped_ || done.is(ErrorCode::CANCELLED)) return;
        if (done.ok()) continue;
        const std::string reason = done.error().to_string();
        if (std::exchange(logged, reason) != reason)
            env_.log.warn("retention_delayed", {{"reason", reason}});
    }
}

// The rounds have their own counter, which forgets a topic without limits at any time. Counted segments stay counted for a retry.
Result<RetentionLimits::Excess> RetentionService::beyond_limits(Fiber& fiber, const Topic& topic) {
    constexpr Duration COUNTING_PATIENCE = seconds(5);
    constexpr Duration COUNTING_PAUSE = milliseconds(10);
    RetentionLimits limits(env_.clock, metadata_, partitions_, companions_);
    const MonoTime deadline = deadline_after(env_.clock, COUNTING_PATIENCE);
    while (env_.clock.now() < deadline) {
        limits.begin_round();
        RetentionLimits::Excess excess = MORTAR_TRY(limits.beyond_limits(fiber, topic));
        if (!limits.is_counting(topic.topic_id)) {
            const Positions of_any = MORTAR_TRY(size_removal_max(fiber, partitions_, topic));
            for (std::size_t i = 0; i < excess.through.size(); ++i) {
                excess.through[i] = std::max(excess.through[i], of_any[i]);
                if (topic.settings.contains(SETTING_RETENTION_BYTES))
                    excess.kafka_through[i] = std::max(excess.kafka_through[i], of_any[i]);
            }
            return excess;
        }
        MORTAR_TRY(env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, COUNTING_PAUSE)));
    }
    return make_error(ErrorCode::QUORUM_LOST, "the topic's records are still being counted: retry");
}

Result<void> RetentionService::run_round(Fiber& fiber) {
    limits_.begin_round();
    for (const TopicId topic_id : partitions_.take_grown_topics())
        agenda_.add(topic_id);
    for (const TopicId topic_id : holds_.take_changed_topics())
        agenda_.add(topic_id);
    for (const TopicId topic_id : store_.take_changed_topics()) {
        agenda_.add(topic_id);
        // Its groups hold dead letters.
        if (topic_id.value % 2 == 1) agenda_.add(topic_id.next());
    }
    const std::vector<TopicId> due = agenda_.take_due(metadata_.catalog(), env_.clock.now());
    for (std::span<const TopicId> rest = due; !rest.empty();) {
        const std::size_t count = std::min(rest.size(), TOPICS_PER_PASS);
        Result<void> done = enforce(fiber, rest.first(count));
        if (!done.ok()) {
            for (const TopicId topic_id : rest)
                agenda_.add(topic_id);
            return done;
        }
        rest = rest.subspan(count);
    }
    return {};
}

Result<void> RetentionService::enforce(Fiber& fiber, std::span<const TopicId> topics) {
    std::vector<Plan> plans;
    for (const TopicId topic_id : topics) {
        if (is_stopped_) return leads_no_more();
        const Topic* found = metadata_.catalog().find_topic(topic_id);
        if (found != nullptr && found->is_companion()) {
            if (std::optional<Plan> plan = MORTAR_TRY(visit_companion(fiber, Topic(*found))))
                plans.push_back(std::move(*plan));
            env_.scheduler.yield_if_due(fiber);
            continue;
        }
        if (found != nullptr && drops_cold_messages(*found)) {
            plans.push_back({topic_id, {local_starts(*found), true}});
            agenda_.add(topic_id);
            continue;
        }
        if (found == nullptr || found->retention.policy.keeps_everything()) {
            forget(topic_id);
            continue;
        }
        const Topic topic = *found;
        const RetentionPolicy& policy = topic.retention.policy;
        RetentionLimits::Excess excess = MORTAR_TRY(limits_.beyond_limits(fiber, topic));
        plans.push_back({topic_id,
                         {.through = std::move(excess.through),
                          .drops_unsettled = policy.drops_unsettled,
                          .when_settled = policy.when_settled,
                          .kafka_through = std::move(excess.kafka_through)},
                         policy});
        release_idle_groups(plans.back());
        env_.scheduler.yield_if_due(fiber);
    }
    MORTAR_TRY(carry_out(fiber, plans));
    for (const Plan& plan : plans) {
        after_visit(plan);
        env_.scheduler.yield_if_due(fiber);
    }
    return {};
}

Result<std::optional<RetentionService::Plan>> RetentionService::visit_companion(
    Fiber& fiber, const Topic& companion) {
    if (const Topic* source = metadata_.catalog().find_topic(companion.companion_of)) {
        Positions through = MORTAR_TRY(companions_.removable(fiber, Topic(*source), companion));
        return std::optional(Plan{companion.topic_id, {std::move(through)}});
    }
    forget(companion.topic_id);
    companions_.forget(companion.topic_id);
    MORTAR_TRY(commit(fiber, companion.topic_id,
                      [&] { return MutationBody(TopicDeleted{companion.topic_id}); }));
    return std::optional<Plan>();
}

void RetentionService::release_idle_groups(Plan& plan) {
    const Topic* topic = topic_of(plan);
    if (topic == nullptr) return;
    IdleGroups::Found idle = idle_.find(metadata_.catalog(), store_, plan.topic_id);
    if (idle.next_at != NEVER) agenda_.add(plan.topic_id, idle.next_at);
    if (idle.groups.empty()) return;
    plan.goal.idle_through = holds_.unheld(*topic, plan.goal);
    plan.goal.idle_groups = std::move(idle.groups);
}

void RetentionService::after_visit(const Plan& plan) {
    using Kind = RetentionHold::Kind;
    const Topic* topic = topic_of(plan);
    if (topic == nullptr || is_stopped_) return agenda_.add(plan.topic_id);
    if (const MonoTime due = limits_.next_due(*topic); due != NEVER)
        agenda_.add(plan.topic_id, due);
    const RetentionHold hold = holds_.decide(*topic, plan.goal).hold;
    if (plan.goal.when_settled || (plan.policy && hold.kind != Kind::NONE)) {
        if (const MonoTime due = watch_.check(*topic, plan.goal); due != NEVER)
            agenda_.add(plan.topic_id, due);
    } else {
        watch_.forget(plan.topic_id);
    }
    held_.erase(plan.topic_id);
    if (hold.kind == Kind::NONE) return;
    MORTAR_SOMETIMES(hold.kind == Kind::UNSETTLED,
                     "retention: a group holds messages beyond a limit");
    MORTAR_SOMETIMES(hold.kind == Kind::SKIPPED, "retention: no group has settled a message");
    held_.emplace(plan.topic_id, hold);
    // These end without a ledger event, and so does a delivery that keeps a message from expiring.
    if (hold.kind == Kind::BACKUP || hold.kind == Kind::READER || hold.kind == Kind::TRANSACTION ||
        plan.goal.drops_unsettled || hold.group == topic->name ||
        (hold.kind == Kind::DEAD_LETTER && !topic->is_twin()))
        agenda_.add(plan.topic_id);
}

void RetentionService::forget(TopicId topic_id) {
    held_.erase(topic_id);
    limits_.forget(topic_id);
    holds_.forget(topic_id);
    watch_.forget(topic_id);
    idle_.forget(topic_id);
}

RetentionHold RetentionService::hold_of(TopicId topic_id) const {
    const auto found = held_.find(topic_id);
    return found == held_.end() ? RetentionHold{} : found->second;
}

void RetentionService::on_reader(TopicId topic_id, std::span<const ReadPosition> positions) {
    if (const Topic* topic = metadata_.catalog().find_topic(topic_id))
        holds_.on_reader(*topic, positions);
}

Result<RetentionService::Plan> RetentionService::plan_purge(Fiber& fiber, TopicId topic_id,
                                                            bool drops_unsettled,
                                                            std::span<const Sequence> through,
                                                            PurgeKind kind) {
    MORTAR_TRY(store_.wait_loaded(fiber, deadline_after(env_.clock, QUORUM_TIMEOUT)));
    const bool spares_kafka_groups = kind == PurgeKind::NATIVE && !drops_unsettled;
    if (spares_kafka_groups) MORTAR_TRY(holds_.wait_for_kafka_groups(fiber, topic_id));
    MORTAR_TRY(metadata_.catalog().validate(RetentionSet{topic_id, {}}));
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    Positions ends = limits_.committed_ends(*topic);
    for (std::size_t i = 0; i < std::min(ends.size(), through.size()); ++i)
        ends[i] = std::min(ends[i], through[i]);
    Plan plan{topic_id,
              {std::move(ends), drops_unsettled, false, spares_kafka_groups,
               kind == PurgeKind::DELETE_RECORDS}};
    plan.goal.spares_dead_letters = spares_kafka_groups;
    if (kind == PurgeKind::DELETE_RECORDS) plan.goal.kafka_through = plan.goal.through;
    return plan;
}

Result<PurgeResult> RetentionService::preview_purge(Fiber& fiber, TopicId topic_id,
                                                    bool drops_unsettled,
                                                    std::span<const Sequence> through) {
    const Plan plan =
        MORTAR_TRY(plan_purge(fiber, topic_id, drops_unsettled, through, PurgeKind::NATIVE));
    return preview(fiber, plan);
}

Result<PurgeResult> RetentionService::preview_policy(Fiber& fiber, const Topic& changed) {
    MORTAR_TRY(store_.wait_loaded(fiber, deadline_after(env_.clock, QUORUM_TIMEOUT)));
    const RetentionPolicy& policy = changed.retention.policy;
    RetentionLimits::Excess excess = MORTAR_TRY(beyond_limits(fiber, changed));
    Plan plan{changed.topic_id,
              {std::move(excess.through), policy.drops_unsettled, policy.when_settled}};
    plan.goal.kafka_through = std::move(excess.kafka_through);
    // The idle time of a topic's groups runs only while it has a policy.
    const Topic* topic = topic_of(plan);
    if (topic != nullptr && !topic->retention.policy.keeps_everything()) release_idle_groups(plan);
    return preview(fiber, plan);
}

Result<PurgeResult> RetentionService::preview(Fiber& fiber, const Plan& plan) {
    // Where the offsets cannot be read, every message counts as unsettled.
    const Result<void> loaded = holds_.wait_for_kafka_groups(fiber, plan.topic_id);
    if (loaded.is(ErrorCode::CANCELLED)) return loaded.error();
    if (is_stopped_) return leads_no_more();
    const Topic* topic = topic_of(plan);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    const auto [decision, settled] = holds_.preview(*topic, plan.goal);
    PurgeResult result{0, 0, decision.hold};
    for (std::size_t i = 0; i < plan.goal.through.size(); ++i) {
        const Partition* log =
            partitions_.find({plan.topic_id, PartitionIndex(static_cast<std::uint16_t>(i))});
        const Sequence trimmed = topic->retention.trimmed_through(i);
        const Sequence removed = std::max(trimmed, decision.through[i]);
        result.removed_count += used_count(log, trimmed, removed);
        result.kept_count += used_count(log, removed, plan.goal.through[i]);
        result.unsettled_count += used_count(log, std::max(trimmed, settled[i]), removed);
    }
    return result;
}

Result<PurgeResult> RetentionService::purge(Fiber& fiber, TopicId topic_id, bool drops_unsettled,
                                            std::span<const Sequence> through, PurgeKind kind) {
    const Plan plan = MORTAR_TRY(plan_purge(fiber, topic_id, drops_unsettled, through, kind));
    const Topic* topic = topic_of(plan);
    const std::uint64_t trimmed_before = trimmed_count(partitions_, *topic);
    MORTAR_TRY(carry_out(fiber, std::span(&plan, 1)));
    topic = topic_of(plan);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    agenda_.add(topic_id);
    // A log that was opened again meanwhile may know other jumps.
    const std::uint64_t trimmed = std::max(trimmed_count(partitions_, *topic), trimmed_before);
    PurgeResult purged{trimmed - trimmed_before, 0, holds_.decide(*topic, plan.goal).hold};
    for (std::size_t i = 0; i < plan.goal.through.size(); ++i) {
        const PartitionKey key{topic_id, PartitionIndex(static_cast<std::uint16_t>(i))};
        purged.kept_count += used_count(partitions_.find(key), topic->retention.trimmed_through(i),
                                        plan.goal.through[i]);
    }
    return purged;
}

Result<RetentionHold> RetentionService::drop_lost(Fiber& fiber, PartitionKey key,
                                                  Sequence through) {
    Positions ends(key.partition.value + 1u);
    ends.back() = through;
    const Plan plan{
        key.topic_id,
        {.through = std::move(ends), .drops_unsettled = true, .passes_transactions = true}};
    MORTAR_TRY(carry_out(fiber, std::span(&plan, 1)));
    const Topic* topic = topic_of(plan);
    return topic == nullptr ? RetentionHold{} : holds_.decide(*topic, plan.goal).hold;
}

Result<void> RetentionService::before_group_deleted(Fiber& fiber, const std::string& name) {
    // A group can be deleted although the ledger cannot be read. What it has settled then stays.
    return store_.is_ledger_unavailable() ? Result<void>() : before_group_moved(fiber, name);
}

Result<void> RetentionService::before_group_moved(Fiber& fiber, const std::string& name) {
    const ConsumerGroup* group = metadata_.catalog().find_group(name);
    if (group == nullptr) return {};
    const TopicId topic_id = group->topic_id;
    MORTAR_TRY(store_.wait_loaded(fiber, deadline_after(env_.clock, QUORUM_TIMEOUT)));
    return commit(fiber, topic_id, [&] { return next_settled(topic_id); });
}

std::optional<MutationBody> RetentionService::next_settled(TopicId topic_id) const {
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr) return std::nullopt;
    Positions through = holds_.settled_by_any(*topic);
    for (std::size_t i = 0; i < through.size(); ++i) {
        if (through[i] > topic->retention.settled_through(i))
            return RetentionAdvanced{.settled = {{topic_id, std::move(through)}}};
    }
    return std::nullopt;
}

const Topic* RetentionService::topic_of(const Plan& plan) const {
    const Topic* topic = metadata_.catalog().find_topic(plan.topic_id);
    return topic != nullptr && (!plan.policy || *plan.policy == topic->retention.policy) ? topic
                                                                                         : nullptr;
}

Result<void> RetentionService::carry_out(Fiber& fiber, std::span<const Plan> plans) {
    MORTAR_ASSERT(store_.is_loaded());  // T1: until then nobody knows what the groups need
    std::uint64_t mark = 0;
    for (const Plan& plan : plans) {
        mark = std::max(mark, expire(plan));
        env_.scheduler.yield_if_due(fiber);
    }
    if (mark != 0) {
        const Result<void> committed = store_.wait_committed(fiber, mark);
        if (committed.is(ErrorCode::LOG_CLOSED))
            return make_error(ErrorCode::MUTATION_FENCED,
                              "outcome unknown: this node leads no more");
        MORTAR_TRY(committed);
    }
    std::deque<Step> steps;
    for (const Plan& plan : plans) {
        if (is_stopped_) return leads_no_more();
        if (next_trim(plan)) steps.push_back({&plan, Step::Kind::TRIM});
        if (next_age(plan)) steps.push_back({&plan, Step::Kind::AGE});
        env_.scheduler.yield_if_due(fiber);
    }
    std::optional<TopicId> only_topic;
    if (plans.size() == 1) only_topic = plans.front().topic_id;
    while (!steps.empty()) {
        const bool trims = steps.front().kind == Step::Kind::TRIM;
        MORTAR_TRY(commit(fiber, only_topic, [&] { return take_steps(steps); }));
        MORTAR_SOMETIMES(trims, "retention: a trim is committed");
    }
    for (const Plan& plan : plans) {
        const Topic* topic = topic_of(plan);
        if (topic != nullptr && topic->compaction.companion != TopicId(0))
            agenda_.add(topic->compaction.companion);
    }
    return {};
}

// As many as one mutation holds, each decided anew.
std::optional<MutationBody> RetentionService::take_steps(std::deque<Step>& steps) {
    RetentionAdvanced batch;
    std::size_t bytes = 0;
    for (; !steps.empty() && bytes < BATCH_BYTES; steps.pop_front()) {
        const Plan& plan = *steps.front().plan;
        if (steps.front().kind == Step::Kind::TRIM) {
            if (std::optional<TopicTrimmed> trim = next_trim(plan))
                bytes += encoded_bytes(batch.trimmed.emplace_back(std::move(*trim)));
        } else if (std::optional<TopicAged> aged = next_age(plan)) {
            limits_.on_aged(plan.topic_id);
            bytes += encoded_bytes(batch.aged.emplace_back(std::move(*aged)));
        }
    }
    if (bytes == 0) return std::nullopt;
    return batch;
}

// Returns the mark of the last ledger event; 0 if nothing expired.
std::uint64_t RetentionService::expire(const Plan& plan) {
    const Topic* topic = topic_of(plan);
    if (topic == nullptr || is_stopped_) return 0;
    MORTAR_ASSERT(plan.goal.through.size() <= topic->partition_count);
    const SequenceJumps no_jumps;
    Positions removable;
    std::uint64_t mark = 0;
    for (const GroupId group_id : metadata_.catalog().groups_of(plan.topic_id)) {
        const ConsumerGroup& group = *metadata_.catalog().find_group(group_id);
        if (!plan.goal.expires_for(group, *topic) || !store_.open_group(group).ok()) continue;
        const std::shared_ptr<GroupProgress> progress = store_.find(group_id);
        const auto count = static_cast<std::uint16_t>(plan.goal.through.size());
        // Nobody has asked to drop its jobs, so a share group keeps those that something else holds in the topic.
        const bool follows_trim =
            group.is_share_queue() && !plan.goal.drops_unsettled && !plan.goal.is_idle(group);
        if (follows_trim && removable.empty())
            removable =
                holds_.decide(*topic, plan.goal, RetentionHolds::Moment::AFTER_EXPIRY).through;
        for (std::uint16_t i = 0; i < count; ++i) {
            // A worker may have come to an idle share queue since the goal was set.
            const bool is_served =
                group.is_share_queue() && progress->partition(PartitionIndex(i)).has_owner();
            Sequence through = std::min(
                is_served ? plan.goal.expiry_in_use(group, i) : plan.goal.expiry_of(group, i),
                holds_.before_transactions({plan.topic_id, PartitionIndex(i)}, plan.goal));
            if (follows_trim) through = std::min(through, removable[i]);
            const Partition* source = partitions_.find({plan.topic_id, PartitionIndex(i)});
            mark = std::max(
                mark, progress->partition(PartitionIndex(i))
                          .expire_through(through, source == nullptr ? no_jumps : source->jumps()));
        }
    }
    return mark;
}

std::optional<TopicTrimmed> RetentionService::next_trim(const Plan& plan) const {
    const Topic* topic = topic_of(plan);
    if (topic == nullptr) return std::nullopt;
    Positions through = holds_.decide(*topic, plan.goal).through;
    for (std::size_t i = 0; i < through.size(); ++i) {
        if (through[i] > topic->retention.trimmed_through(i))
            return TopicTrimmed{plan.topic_id, std::move(through)};
    }
    return std::nullopt;
}

std::optional<TopicAged> RetentionService::next_age(const Plan& plan) {
    const Topic* topic = topic_of(plan);
    return topic == nullptr || !plan.policy ? std::nullopt : limits_.next_age(*topic);
}

Result<void> RetentionService::commit(Fiber& fiber, std::optional<TopicId> topic_id,
                                      const std::function<std::optional<MutationBody>()>& make) {
    const auto conflicts = [&](const Catalog& projected) {
        return !topic_id || differ_in_topic(metadata_.catalog(), projected, *topic_id);
    };
    const Result<MutationId> committed =
        metadata_.propose_after(fiber, conflicts, [&](const Catalog&) -> Result<MutationBody> {
            if (is_stopped_) return leads_no_more();
            std::optional<MutationBody> body = make();
            if (!body) return make_error(ErrorCode::ALREADY_EXISTS);
            return std::move(*body);
        });
    if (committed.ok() || committed.is(ErrorCode::ALREADY_EXISTS)) return {};
    return committed.error();
}

}  // namespace mortar
