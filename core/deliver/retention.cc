#include "core/deliver/retention.h"

#include <algorithm>
#include <utility>

#include "core/deliver/size_limit.h"
#include "core/fiber/deadline.h"

namespace mortar {
namespace {

constexpr std::uint64_t MARKS_PER_MAX_AGE = 16;
// A failover loses at most this much of the age.
constexpr std::uint64_t AGE_STEP_MS_MAX = 60'000;
constexpr Sequence NO_LIMIT{UINT64_MAX};

PartitionIndex partition_at(std::size_t index) {
    return PartitionIndex(static_cast<std::uint16_t>(index));
}

Error nothing_to_do() {
    return make_error(ErrorCode::ALREADY_EXISTS);
}

std::uint64_t trimmed_count(const Topic& topic) {
    std::uint64_t count = 0;
    for (const Sequence through : topic.retention.trimmed)
        count += through.value;
    return count;
}

}  // namespace

void RetentionService::run(Fiber& fiber) {
    std::string logged;
    while (env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, interval_)).ok()) {
        if (is_stopped_) return;
        store_.compact_if_due();
        backups_.end_idle(fiber);
        std::vector<TopicId> topics;
        for (const auto& [topic_id, topic] : metadata_.catalog().topics()) {
            if (!topic.retention.policy.keeps_everything()) topics.push_back(topic_id);
        }
        const auto is_gone = [&topics](const auto& each) {
            return !std::ranges::binary_search(topics, each.first);
        };
        std::erase_if(aged_at_, is_gone);
        std::erase_if(holders_, is_gone);
        for (const TopicId topic_id : topics) {
            const Result<void> done = enforce(fiber, topic_id);
            if (is_stopped_ || done.is(ErrorCode::CANCELLED)) return;
            if (done.ok() || done.is(ErrorCode::UNKNOWN_TOPIC)) continue;
            const std::string reason = done.error().to_string();
            if (std::exchange(logged, reason) != reason)
                env_.log.warn("retention_delayed", {{"reason", reason}});
        }
    }
}

std::optional<GroupId> RetentionService::holder_of(TopicId topic_id) const {
    const auto found = holders_.find(topic_id);
    return found == holders_.end() ? std::nullopt : std::optional(found->second);
}

Result<void> RetentionService::enforce(Fiber& fiber, TopicId topic_id) {
    MORTAR_TRY(count_age(fiber, topic_id));
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr || is_stopped_) return {};
    const RetentionPolicy& policy = topic->retention.policy;
    const Goal goal{beyond_limits(*topic), policy.drops_unsettled, policy.when_settled};
    MORTAR_TRY(trim(fiber, topic_id, goal));
    holders_.erase(topic_id);
    topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr || is_stopped_) return {};
    if (const std::optional<GroupId> holder = decide(*topic, goal).holder) {
        MORTAR_SOMETIMES(true, "retention: a group holds messages beyond a limit");
        holders_[topic_id] = *holder;
    }
    return {};
}

Result<Delivery::Purged> RetentionService::purge(Fiber& fiber, TopicId topic_id,
                                                 bool drops_unsettled) {
    MORTAR_TRY(store_.wait_loaded(fiber, deadline_after(env_.clock, QUORUM_TIMEOUT)));
    MORTAR_TRY(metadata_.catalog().validate(RetentionSet{topic_id, {}}));
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    const Goal goal{committed_ends(*topic), drops_unsettled, false};
    const std::uint64_t trimmed_before = trimmed_count(*topic);
    MORTAR_TRY(trim(fiber, topic_id, goal));
    topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    Delivery::Purged purged{trimmed_count(*topic) - trimmed_before, 0};
    for (std::size_t i = 0; i < goal.through.size(); ++i) {
        const Sequence trimmed = std::min(topic->retention.trimmed_through(i), goal.through[i]);
        purged.kept_count += sequence_distance(trimmed, goal.through[i]);
    }
    return purged;
}

// --- what should go

Result<void> RetentionService::count_age(Fiber& fiber, TopicId topic_id) {
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr || topic->retention.policy.max_age_ms == 0) {
        aged_at_.erase(topic_id);
        return {};
    }
    if (!next_age(*topic)) return {};
    const Result<MutationId> committed =
        metadata_.propose(fiber, [&](const Catalog& catalog) -> Result<MutationBody> {
            const Topic* now = catalog.find_topic(topic_id);
            std::optional<TopicAged> aged = now == nullptr ? std::nullopt : next_age(*now);
            if (!aged) return nothing_to_do();
            // Also if the outcome will be unknown: time may be lost, but never counted twice.
            aged_at_[topic_id] = env_.clock.now();
            return MutationBody(std::move(*aged));
        });
    if (committed.ok() || committed.is(ErrorCode::ALREADY_EXISTS)) return {};
    return committed.error();
}

std::optional<TopicAged> RetentionService::next_age(const Topic& topic) {
    const TopicRetention& retention = topic.retention;
    const std::uint64_t max_age_ms = retention.policy.max_age_ms;
    const MonoTime now = env_.clock.now();
    const MonoTime since = aged_at_.try_emplace(topic.topic_id, now).first->second;
    TopicAged aged{topic.topic_id, static_cast<std::uint64_t>((now - since).to_ms()), {}};
    const std::uint64_t mark_every_ms = max_age_ms / MARKS_PER_MAX_AGE;
    if (max_age_ms == 0 || aged.elapsed_ms < std::min(mark_every_ms, AGE_STEP_MS_MAX))
        return std::nullopt;
    const AgeMark* newest = retention.marks.empty() ? nullptr : &retention.marks.back();
    if (newest == nullptr || newest->age_ms + aged.elapsed_ms >= mark_every_ms) {
        Positions ends = committed_ends(topic);
        bool has_more = false;
        for (std::size_t i = 0; i < ends.size(); ++i) {
            const Sequence marked = std::max(retention.trimmed_through(i),
                                             newest == nullptr ? Sequence(0) : newest->ends[i]);
            has_more = has_more || ends[i] > marked;
            ends[i] = std::max(ends[i], marked);
        }
        if (has_more) aged.ends = std::move(ends);
    }
    const bool is_aging = newest != nullptr && newest->age_ms < max_age_ms;
    return is_aging || !aged.ends.empty() ? std::optional(aged) : std::nullopt;
}

RetentionService::Positions RetentionService::committed_ends(const Topic& topic) const {
    Positions ends(topic.partition_count);
    for (std::size_t i = 0; i < ends.size(); ++i) {
        const Partition* partition = partitions_.find({topic.topic_id, partition_at(i)});
        if (partition != nullptr) ends[i] = partition->commit_seq();
    }
    return ends;
}

RetentionService::Positions RetentionService::beyond_limits(const Topic& topic) const {
    const TopicRetention& retention = topic.retention;
    Positions through(topic.partition_count);
    if (retention.policy.max_bytes > 0) {
        std::vector<std::vector<SegmentExtent>> segments(through.size());
        for (std::size_t i = 0; i < through.size(); ++i) {
            const Partition* partition = partitions_.find({topic.topic_id, partition_at(i)});
            if (partition != nullptr) segments[i] = partition->log().extents();
            std::erase_if(segments[i], [&](const SegmentExtent& segment) {
                return segment.last <= retention.trimmed_through(i);
            });
        }
        through = plan_size_limit(segments, retention.policy.max_bytes);
    }
    const Positions committed = committed_ends(topic);
    for (std::size_t i = 0; i < through.size(); ++i)
        through[i] = std::min(std::max(through[i], retention.too_old_through(i)), committed[i]);
    return through;
}

// --- what may go

Result<void> RetentionService::trim(Fiber& fiber, TopicId topic_id, const Goal& goal) {
    if (goal.drops_unsettled) MORTAR_TRY(expire(fiber, topic_id, goal.through));
    const auto make = [&](const Catalog& catalog) -> Result<MutationBody> {
        const Topic* topic = catalog.find_topic(topic_id);
        if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
        if (is_stopped_)
            return make_error(ErrorCode::METADATA_READ_ONLY, "this node leads no more");
        Positions through = decide(*topic, goal).through;
        for (std::size_t i = 0; i < through.size(); ++i) {
            if (through[i] > topic->retention.trimmed_through(i))
                return MutationBody(TopicTrimmed{topic_id, std::move(through)});
        }
        return nothing_to_do();
    };
    const Result<MutationBody> wanted = make(metadata_.catalog());
    const Result<MutationId> committed =
        wanted.ok() ? metadata_.propose(fiber, make) : Result<MutationId>(wanted.error());
    MORTAR_SOMETIMES(committed.ok(), "retention: a trim is committed");
    if (committed.ok() || committed.is(ErrorCode::ALREADY_EXISTS)) return {};
    return committed.error();
}

Result<void> RetentionService::expire(Fiber& fiber, TopicId topic_id, const Positions& through) {
    std::uint64_t mark = 0;
    for (const auto& [group_id, group] : metadata_.catalog().groups()) {
        if (is_stopped_ || group.topic_id != topic_id || !store_.open_group(group).ok()) continue;
        const std::shared_ptr<GroupProgress> progress = store_.find(group_id);
        for (std::size_t i = 0; i < through.size(); ++i)
            mark = std::max(mark, progress->partition(partition_at(i)).expire_through(through[i]));
    }
    Result<void> committed = store_.wait_committed(fiber, mark);
    if (!committed.is(ErrorCode::LOG_CLOSED)) return committed;
    return make_error(ErrorCode::MUTATION_FENCED, "outcome unknown: this node leads no more");
}

RetentionService::Decision RetentionService::decide(const Topic& topic, const Goal& goal) const {
    Decision decision{Positions(goal.through.size(), NO_LIMIT), {}};
    bool has_group = false;
    for (const auto& [group_id, group] : metadata_.catalog().groups()) {
        const bool is_own = group.topic_id == topic.topic_id;
        // A dead letter that may have been written is looked for before it is written again.
        const bool writes_letters = topic.is_twin() && group.topic_id.next() == topic.topic_id;
        has_group = has_group || is_own;
        for (std::size_t i = 0; i < goal.through.size() && (is_own || writes_letters); ++i) {
            const Sequence parked_after =
                std::max(topic.retention.trimmed_through(i),
                         goal.drops_unsettled ? goal.through[i] : Sequence(0));
            const Sequence released =
                is_own ? released_by(group, i, parked_after) : letters_released_by(group, i);
            decision.through[i] = std::min(decision.through[i], released);
            if (released < goal.through[i] && !decision.holder) decision.holder = group_id;
        }
    }
    for (std::size_t i = 0; i < goal.through.size(); ++i) {
        const Sequence copied = backups_.released_through({topic.topic_id, partition_at(i)});
        MORTAR_SOMETIMES(copied < std::min(decision.through[i], goal.through[i]),
                         "retention: it waits for a backup");
        decision.through[i] = std::min(decision.through[i], copied);
    }
    if (goal.when_settled && has_group) return decision;
    for (std::size_t i = 0; i < goal.through.size(); ++i)
        decision.through[i] = std::min(decision.through[i], goal.through[i]);
    return decision;
}

// The ack floor passes parked messages, which must stay.
Sequence RetentionService::released_by(const ConsumerGroup& group, std::size_t partition,
                                       Sequence parked_after) const {
    const std::shared_ptr<GroupProgress> progress = store_.find(group.group_id);
    if (progress == nullptr) return group.start_after[partition];
    const GroupPartition& state = progress->partition(partition_at(partition));
    const std::vector<Sequence> parked = state.book().parked_above(parked_after, 1);
    if (parked.empty() || parked.front() > state.committed_floor()) return state.committed_floor();
    MORTAR_SOMETIMES(true, "retention: a parked message holds its partition");
    return Sequence(parked.front().value - 1);
}

Sequence RetentionService::letters_released_by(const ConsumerGroup& group,
                                               std::size_t partition) const {
    if (store_.unavailable_groups().contains(group.group_id)) return Sequence(0);
    const std::shared_ptr<GroupProgress> progress = store_.find(group.group_id);
    if (progress == nullptr) return NO_LIMIT;
    const std::optional<Sequence> letter =
        progress->partition(partition_at(partition)).book().lowest_open_letter();
    MORTAR_SOMETIMES(letter.has_value(), "retention: an open dead letter holds its topic");
    return letter ? Sequence(letter->value - 1) : NO_LIMIT;
}

}  // namespace mortar
