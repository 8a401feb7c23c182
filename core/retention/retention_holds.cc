#include "core/retention/retention_holds.h"

#include <algorithm>
#include <utility>

#include "core/base/shown_name.h"
#include "core/deliver/dead_letter_route.h"

namespace mortar {
namespace {

using HoldKind = RetentionHold::Kind;
constexpr Sequence ALL_RELEASED{UINT64_MAX};
constexpr const char* UNKNOWN_KAFKA_GROUP = "unknown ($kafka.offsets is not loaded)";

PartitionIndex held_partition(std::size_t index) {
    return PartitionIndex(static_cast<std::uint16_t>(index));
}

std::string reported_name(const ConsumerGroup& group) {
    if (!group.is_share_queue()) return group.name;
    return kafka::shown_name(group.share_group).append(KAFKA_GROUP_SUFFIX);
}

struct OpenShareLetter {
    LetterPlace place;
    const ConsumerGroup* queue;
};

// The lowest place in the topic at which each partition of a share queue may have to look for a letter.
std::vector<OpenShareLetter> open_share_letters(const Catalog& catalog, const GroupStore& store,
                                                const Topic& topic) {
    std::vector<OpenShareLetter> open;
    for (const ConsumerGroup* queue : share_letter_writers(catalog, topic)) {
        const std::shared_ptr<GroupProgress> progress = store.find(queue->group_id);
        for (std::size_t i = 0; progress != nullptr && i < progress->partition_count(); ++i) {
            const LetterPlace place = LetterPlace::unpack(progress->partition(held_partition(i))
                                                              .book()
                                                              .lowest_open_letter()
                                                              .value_or(Sequence(0)));
            if (place.from > Sequence(0) && !place.is_in_dlq) open.push_back({place, queue});
        }
    }
    return open;
}

}  // namespace

void RetentionHolds::on_reader(const Topic& topic, std::span<const ReadPosition> positions) {
    if (!topic.retention.policy.when_settled || reader_hold_ == Duration{}) return;
    Readers& readers = readers_[topic.topic_id];
    if (readers.current.empty() || readers.period != period()) {
        const Positions none(topic.partition_count, ALL_RELEASED);
        const bool follows = !readers.current.empty() && readers.period + 1 == period();
        readers = {period(), none, follows ? readers.current : none};
    }
    readers.current.resize(topic.partition_count, ALL_RELEASED);
    readers.previous.resize(topic.partition_count, ALL_RELEASED);
    for (const ReadPosition& position : positions) {
        const std::size_t index = position.partition.value;
        // Such a request is refused.
        if (index >= topic.partition_count ||
            position.sequence <= topic.retention.trimmed_through(index))
            continue;
        readers.current[index] =
            std::min(readers.current[index], Sequence(position.sequence.value - 1));
    }
}

RetentionHolds::Groups RetentionHolds::groups_of(TopicId topic_id) const {
    Groups groups;
    for (const GroupId group_id : metadata_.catalog().groups_of(topic_id))
        groups.push_back(metadata_.catalog().find_group(group_id));
    return groups;
}

Result<void> RetentionHolds::wait_for_kafka_groups(Fiber& fiber, TopicId topic_id) {
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    KafkaGroups* groups = topic == nullptr ? nullptr : kafka_groups_for(*topic);
    return groups == nullptr ? Result<void>() : groups->wait_loaded(fiber);
}

// Empty if no Kafka group has a say. Until the offsets are loaded, any message may be needed.
std::vector<KafkaGroups::Progress> RetentionHolds::kafka_progress(const Topic& topic,
                                                                  const RetentionGoal& goal) const {
    KafkaGroups* groups = kafka_groups_for(topic);
    if (groups == nullptr || !(goal.when_settled || goal.spares_kafka_groups)) return {};
    if (auto known = groups->progress_in(topic)) return std::move(*known);
    return {topic.partition_count, KafkaGroups::Progress{Sequence(0), UNKNOWN_KAFKA_GROUP}};
}

RetentionHolds::Decision RetentionHolds::decide(const Topic& topic, const RetentionGoal& goal,
                                                Moment moment) const {
    return decide(topic, goal, moment, kafka_progress(topic, goal));
}

RetentionHolds::Preview RetentionHolds::preview(const Topic& topic,
                                                const RetentionGoal& goal) const {
    RetentionGoal careful{.through = {}, .spares_kafka_groups = true, .spares_dead_letters = true};
    const std::vector<KafkaGroups::Progress> kafka = kafka_progress(topic, careful);
    Decision decision = decide(topic, goal, Moment::AFTER_EXPIRY, kafka);
    careful.through = decision.through;
    return {std::move(decision), decide(topic, careful, Moment::NOW, kafka).through};
}

RetentionHolds::Decision RetentionHolds::decide(
    const Topic& topic, const RetentionGoal& goal, Moment moment,
    const std::vector<KafkaGroups::Progress>& kafka) const {
    MORTAR_ASSERT(goal.through.size() <= topic.partition_count);
    const Groups groups = groups_of(topic.topic_id);
    const Groups writers =
        topic.is_twin() ? groups_of(TopicId(topic.topic_id.value - 1)) : Groups();
    const std::vector<OpenShareLetter> share_letters =
        open_share_letters(metadata_.catalog(), store_, topic);
    const KafkaGroups::Progress no_kafka_group;
    // The first replay creates its group. Until then every letter waits.
    const bool has_no_replays =
        goal.spares_dead_letters && topic.is_twin() &&
        std::ranges::none_of(groups, [&](const auto* group) { return group->name == topic.name; });
    Decision decision{Positions(topic.partition_count), {}};
    const auto blame = [&](const Bound& bound) {
        // A reader passes by itself, so anything else is more worth naming.
        if (decision.hold.kind != HoldKind::NONE && decision.hold.kind != HoldKind::READER) return;
        const ConsumerGroup* group = metadata_.catalog().find_group(bound.group);
        decision.hold = {bound.kind,
                         group == nullptr ? std::string(bound.group) : reported_name(*group)};
    };
    for (std::size_t i = 0; i < goal.through.size(); ++i) {
        const Sequence trimmed = topic.retention.trimmed_through(i);
        Bound by_groups;
        for (const ConsumerGroup* group : groups) {
            const Sequence dropped =
                goal.expires_for(*group, topic) ? goal.expiry_of(*group, i) : trimmed;
            Bound bound = released_by(*group, i, std::max(trimmed, dropped));
            if (moment == Moment::AFTER_EXPIRY && goal.expires_for(*group, topic)) {
                // A share queue holds the part that only a native limit names.
                if (goal.is_idle(*group) || dropped >= goal.through[i]) continue;
                bound.through = std::max(bound.through, dropped);
            }
            by_groups.lower_to(bound);
        }
        const KafkaGroups::Progress& of_kafka = kafka.empty() ? no_kafka_group : kafka[i];
        const Bound by_kafka{of_kafka.released, HoldKind::UNSETTLED, of_kafka.slowest_group};
        // First, so that it gets the blame for the groups that wait at it.
        Bound released{before_transactions({topic.topic_id, held_partition(i)}, goal),
                       HoldKind::TRANSACTION};
        released.lower_to(by_groups);
        if (goal.spares_kafka_groups) released.lower_to(by_kafka);
        // A dead letter that may have been written is looked for before it is written again.
        for (const ConsumerGroup* group : writers)
            released.lower_to(letters_released_by(*group, i));
        for (const auto& [place, queue] : share_letters) {
            if (place.partition.value % topic.partition_count != i) continue;
            released.lower_to({Sequence(place.from.value - 1), HoldKind::DEAD_LETTER, queue->name});
        }
        if (has_no_replays) released.lower_to({trimmed, HoldKind::UNSETTLED, topic.name});
        const Sequence copied = backups_.released_through({topic.topic_id, held_partition(i)});
        MORTAR_SOMETIMES(copied < std::min(released.through, goal.through[i]),
                         "retention: it waits for a backup");
        released.lower_to({copied, HoldKind::BACKUP});
        decision.through[i] = std::min(released.through, goal.through[i]);
        if (std::max(released.through, trimmed) < goal.through[i]) blame(released);
        const Sequence needed_after = released.through;
        if (goal.when_settled && !(groups.empty() && kafka.empty())) {
            released.lower_to(by_kafka);
            // A group that lags is no hold to report, but offsets that cannot be read are.
            if (by_kafka.group != UNKNOWN_KAFKA_GROUP) by_groups.lower_to(by_kafka);
            released.lower_to(
                {settled_by_any(topic, groups, i, of_kafka.settled), HoldKind::SKIPPED});
            // Readers are not to blame where nothing would go without them.
            if (released.through > trimmed)
                released.lower_to(released_by_readers(topic.topic_id, i));
            decision.through[i] = std::max(decision.through[i], released.through);
            if (std::max(decision.through[i], trimmed) < by_groups.through ||
                released.kind == HoldKind::PARKED)
                blame(released);
        }
        MORTAR_ASSERT(decision.through[i] <= needed_after);  // T1
    }
    return decision;
}

std::map<std::string, RetentionHolds::Holder> RetentionHolds::holders(
    const Topic& topic, const RetentionGoal& goal) const {
    const std::vector<KafkaGroups::Progress> kafka = kafka_progress(topic, goal);
    const Positions wanted = unheld(topic, goal, kafka);
    const auto add = [&](Holder& holder, std::size_t partition, Sequence released) {
        holder.position += released.value;
        const Sequence kept_after = std::max(released, topic.retention.trimmed_through(partition));
        if (kept_after >= wanted[partition]) return;
        const Partition* log = partitions_.find(
            {topic.topic_id, PartitionIndex(static_cast<std::uint16_t>(partition))});
        holder.message_count += log == nullptr ? sequence_distance(kept_after, wanted[partition])
                                               : log->used_between(kept_after, wanted[partition]);
        holder.exceeds_limit = holder.exceeds_limit || kept_after < goal.through[partition];
    };
    std::map<std::string, Holder> found;
    for (const ConsumerGroup* group : groups_of(topic.topic_id)) {
        Holder& holder = found[reported_name(*group)];
        for (std::size_t i = 0; i < wanted.size(); ++i) {
            const Sequence expired =
                goal.expires_for(*group, topic) ? goal.expiry_of(*group, i) : Sequence(0);
            add(holder, i,
                released_by(*group, i, std::max(topic.retention.trimmed_through(i), expired))
                    .through);
        }
        // The limits move it on.
        if (group->is_share_queue() && goal.kafka_through == goal.through)
            holder.exceeds_limit = false;
    }
    for (std::size_t i = 0; i < std::min(kafka.size(), wanted.size()); ++i) {
        if (!kafka[i].slowest_group.ends_with(KAFKA_GROUP_SUFFIX)) continue;
        Holder& holder = found[kafka[i].slowest_group];
        add(holder, i, kafka[i].released);
        holder.exceeds_limit = false;  // the limits do not wait for it
    }
    std::erase_if(found, [](const auto& each) { return each.second.message_count == 0; });
    return found;
}

Positions RetentionHolds::unheld(const Topic& topic, const RetentionGoal& goal) const {
    return unheld(topic, goal, kafka_progress(topic, goal));
}

Positions RetentionHolds::unheld(const Topic& topic, const RetentionGoal& goal,
                                 const std::vector<KafkaGroups::Progress>& kafka) const {
    const Groups groups = groups_of(topic.topic_id);
    Positions wanted = goal.through;
    for (std::size_t i = 0; i < wanted.size(); ++i) {
        if (goal.when_settled) {
            wanted[i] = std::max(
                wanted[i],
                settled_by_any(topic, groups, i,
                               kafka.empty() ? std::vector<SettledRange>() : kafka[i].settled));
        }
        wanted[i] =
            std::min(wanted[i], before_transactions({topic.topic_id, held_partition(i)}, goal));
    }
    return wanted;
}

Sequence RetentionHolds::before_transactions(PartitionKey key, const RetentionGoal& goal) const {
    const Partition* partition = goal.passes_transactions ? nullptr : partitions_.find(key);
    if (partition == nullptr) return ALL_RELEASED;
    // Its transactions are unknown until it is repaired.
    const Catalog& catalog = metadata_.catalog();
    if (partition->is_quarantined() && catalog.kafka_offsets_topic() != TopicId(0))
        return Sequence(0);
    const Sequence stable = partition->transactions().stable_at(partition->commit_seq());
    return stable < partition->commit_seq() ? stable : ALL_RELEASED;
}

Positions RetentionHolds::settled_by_any(const Topic& topic) const {
    const Groups groups = groups_of(topic.topic_id);
    Positions settled(topic.partition_count);
    for (std::size_t i = 0; i < settled.size(); ++i)
        settled[i] = settled_by_any(topic, groups, i);
    return settled;
}

// A group's ack floor begins at its start, and says nothing of the messages before that.
Sequence RetentionHolds::settled_by_any(const Topic& topic, const Groups& groups,
                                        std::size_t partition,
                                        std::vector<SettledRange> ranges) const {
    for (const ConsumerGroup* group : groups) {
        if (const std::shared_ptr<GroupProgress> progress = store_.find(group->group_id))
            ranges.push_back({group->start_after[partition],
                              progress->partition(held_partition(partition)).committed_floor()});
    }
    std::ranges::sort(ranges, {}, &SettledRange::start_after);
    Sequence settled = topic.retention.settled_through(partition);
    for (const SettledRange& range : ranges) {
        if (range.start_after > settled) break;
        settled = std::max(settled, range.through);
    }
    return settled;
}

// The ack floor passes parked messages, which must stay.
RetentionHolds::Bound RetentionHolds::released_by(const ConsumerGroup& group, std::size_t partition,
                                                  Sequence parked_after) const {
    const std::shared_ptr<GroupProgress> progress = store_.find(group.group_id);
    MORTAR_ASSERT(partition < group.start_after.size());
    if (progress == nullptr) return {group.start_after[partition], HoldKind::UNSETTLED, group.name};
    const GroupPartition& state = progress->partition(held_partition(partition));
    const std::vector<Sequence> parked = state.book().parked_above(parked_after, 1);
    if (parked.empty() || parked.front() > state.committed_floor())
        return {state.committed_floor(), HoldKind::UNSETTLED, group.name};
    MORTAR_ASSERT(parked.front() > parked_after);
    MORTAR_SOMETIMES(true, "retention: a parked message holds its partition");
    return {Sequence(parked.front().value - 1), HoldKind::PARKED, group.name};
}

RetentionHolds::Bound RetentionHolds::letters_released_by(const ConsumerGroup& group,
                                                          std::size_t partition) const {
    if (store_.unavailable_groups().contains(group.group_id))
        return {Sequence(0), HoldKind::DEAD_LETTER, group.name};
    const std::shared_ptr<GroupProgress> progress = store_.find(group.group_id);
    if (progress == nullptr) return {};
    std::optional<Sequence> letter =
        progress->partition(held_partition(partition)).book().lowest_open_letter();
    if (letter && group.is_share_queue()) letter = LetterPlace::unpack(*letter).dlq_from();
    MORTAR_SOMETIMES(letter.has_value(), "retention: an open dead letter holds its topic");
    return letter ? Bound{Sequence(letter->value - 1), HoldKind::DEAD_LETTER, group.name} : Bound{};
}

RetentionHolds::Bound RetentionHolds::released_by_readers(TopicId topic_id,
                                                          std::size_t partition) const {
    if (clock_.now() < readers_known_at_) return {Sequence(0), HoldKind::READER};
    const auto found = readers_.find(topic_id);
    if (found == readers_.end() || found->second.period + 1 < period()) return {};
    const Readers& readers = found->second;
    MORTAR_ASSERT(readers.period <= period());
    if (partition >= readers.current.size()) return {};  // added since the last request
    const Sequence previous =
        readers.period == period() ? readers.previous[partition] : ALL_RELEASED;
    return {std::min(readers.current[partition], previous), HoldKind::READER};
}

}  // namespace mortar
