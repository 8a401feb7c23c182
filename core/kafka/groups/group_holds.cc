#include "core/kafka/groups/group_holds.h"

#include <algorithm>

#include "core/base/shown_name.h"

namespace mortar::kafka {
namespace {

// An offset equals the sequence of the message before it.
SettledRange settled_in(const Result<TopicView::Range>& range, const CommittedOffset& committed) {
    if (committed.offset < 0) return {};
    const Sequence through(static_cast<std::uint64_t>(committed.offset));
    // A consumer whose offset is beyond the end may start again at the beginning.
    if (!range.ok() || through > range->partition->end().last) return {};
    return {Sequence(static_cast<std::uint64_t>(committed.lowest_offset)),
            std::min(through, range->last)};
}

// Only the union of the ranges matters, and those of most groups overlap.
void add_settled(std::vector<SettledRange>& ranges, const SettledRange& added) {
    if (added.through <= added.start_after) return;
    if (ranges.empty() || added.start_after > ranges.back().through ||
        added.through < ranges.back().start_after)
        return ranges.push_back(added);
    ranges.back() = {std::min(ranges.back().start_after, added.start_after),
                     std::max(ranges.back().through, added.through)};
}

}  // namespace

std::uint64_t removed_from(const TopicView& view, const Topic& topic, PartitionIndex partition,
                           std::uint64_t offset) {
    if (partition.value >= topic.partition_count) return 0;
    const Sequence trimmed = topic.retention.trimmed_through(partition.value);
    if (offset >= trimmed.value) return 0;
    const Result<TopicView::Range> range = view.range_of({topic.topic_id, partition});
    return range.ok() ? range->partition->used_between(Sequence(offset), trimmed)
                      : trimmed.value - offset;
}

void GroupHolds::on_fetched(PartitionKey key, Sequence first, Sequence last) {
    const Topic* topic = catalog().find_topic(key.topic_id);
    if (topic == nullptr) return;
    Sequence& fetched = fetched_[key];
    fetched = std::max(fetched, topic->retention.settled_through(key.partition.value));
    if (first <= fetched.next()) fetched = std::max(fetched, last);
    if (fetched_.size() <= 2 * pruned_count_) return;
    std::erase_if(fetched_, [this](const auto& each) {
        return catalog().find_topic(each.first.topic_id) == nullptr;
    });
    pruned_count_ = fetched_.size();
}

void GroupHolds::mark_read_from_start(std::string_view group, Offsets& offsets) const {
    for (auto& [key, committed] : offsets) {
        const CommittedOffset* known = find_offset(group, key);
        if (known != nullptr && known->lowest_offset == 0) continue;
        const auto fetched = fetched_.find(key);
        if (fetched != fetched_.end() &&
            std::cmp_less_equal(committed.offset, fetched->second.value))
            committed.lowest_offset = 0;
    }
}

void GroupHolds::count_expired(std::string_view group, const Offsets& offsets) {
    for (const auto& [key, committed] : offsets) {
        const CommittedOffset* known = find_offset(group, key);
        if (known == nullptr || known->offset < 0 || committed.offset <= known->offset) continue;
        const Topic* topic = catalog().find_topic(key.topic_id);
        if (topic == nullptr) continue;
        const auto removed = [&, partition = key.partition](std::int64_t offset) {
            return removed_from(parts_.view, *topic, partition, static_cast<std::uint64_t>(offset));
        };
        parts_.topics.add_expired(group, key.topic_id,
                                  removed(known->offset) - removed(committed.offset));
    }
}

GroupHolds::Released GroupHolds::released_by(std::string_view group, const Offsets& offsets) const {
    Released released;
    for (const auto& [key, committed] : offsets)
        released.emplace_hint(released.end(), key, settled_by(group, key).through);
    return released;
}

GroupHolds::Released GroupHolds::released_by(std::string_view group) const {
    Released released;
    const StoredGroup* stored = parts_.log.table().find(group);
    if (stored == nullptr) return released;
    for (const Offsets::value_type& offset : stored->offsets) {
        const Topic* topic = topic_of(offset, catalog());
        if (topic == nullptr || released.contains(offset.first)) continue;
        for (PartitionIndex at(0); at.value < topic->partition_count; at = at.next())
            released[{topic->topic_id, at}] = settled_by(group, {topic->topic_id, at}).through;
    }
    return released;
}

void GroupHolds::hold_until(const Stored& stored, std::string_view group, Released before) {
    drop_stored();
    if (!stored.outcome()) replaced_.push_back({stored, std::string(group), std::move(before)});
}

// After a failure the offsets are loaded again, and nothing is released meanwhile.
void GroupHolds::drop_stored() {
    while (!replaced_.empty() && replaced_.front().stored.outcome())
        replaced_.pop_front();
}

std::optional<std::vector<KafkaGroups::Progress>> GroupHolds::progress_in(const Topic& topic) {
    std::vector<Progress> partitions;
    if (catalog().kafka_offsets_topic() == TopicId(0)) return partitions;
    if (!parts_.is_loaded()) {
        revisits_.insert(topic.topic_id);
        return std::nullopt;
    }
    const auto hold = [&](std::string_view group, PartitionIndex partition, Sequence released) {
        if (partitions.empty()) partitions.resize(topic.partition_count);
        Progress& progress = partitions.at(partition.value);
        if (released >= progress.released) return;
        progress.released = released;
        progress.slowest_group = shown_name(group).append(KAFKA_GROUP_SUFFIX);
    };
    // There can be millions of offsets, so nothing is looked up for a single one.
    std::vector<Result<TopicView::Range>> ranges;
    const Offsets no_offsets;
    for (const std::string_view group : parts_.topics.groups_of(topic)) {
        const StoredGroup* stored = parts_.log.table().find(group);
        const Offsets& offsets = stored == nullptr ? no_offsets : stored->offsets;
        auto next = offsets.lower_bound({topic.topic_id, PartitionIndex(0)});
        for (PartitionIndex at(0); at.value < topic.partition_count; at = at.next()) {
            const PartitionKey key{topic.topic_id, at};
            if (ranges.size() == at.value) ranges.push_back(parts_.view.range_of(key));
            const SettledRange settled = next != offsets.end() && next->first == key
                                             ? settled_in(ranges[at.value], (next++)->second)
                                             : SettledRange();
            hold(group, at, settled.through);
            add_settled(partitions[at.value].settled, settled);
        }
    }
    drop_stored();
    for (const Replaced& replaced : replaced_) {
        for (auto at = replaced.before.lower_bound({topic.topic_id, PartitionIndex(0)});
             at != replaced.before.end() && at->first.topic_id == topic.topic_id; ++at) {
            hold(replaced.group, at->first.partition, at->second);
            revisits_.insert(topic.topic_id);
        }
    }
    return partitions;
}

const CommittedOffset* GroupHolds::find_offset(std::string_view group, PartitionKey key) const {
    const StoredGroup* stored = parts_.log.table().find(group);
    if (stored == nullptr) return nullptr;
    const auto found = stored->offsets.find(key);
    return found == stored->offsets.end() ? nullptr : &found->second;
}

SettledRange GroupHolds::settled_by(std::string_view group, PartitionKey key) const {
    const CommittedOffset* committed = find_offset(group, key);
    return committed == nullptr ? SettledRange()
                                : settled_in(parts_.view.range_of(key), *committed);
}

std::vector<TopicId> GroupHolds::take_changed_topics() {
    std::set<TopicId> changed = parts_.topics.take_changed_topics();
    changed.merge(std::exchange(revisits_, {}));
    return {changed.begin(), changed.end()};
}

Result<void> GroupHolds::wait_loaded(Fiber& fiber) {
    if (catalog().kafka_offsets_topic() == TopicId(0)) return {};
    Result<void> loaded = parts_.load(fiber);
    if (loaded.ok() || loaded.is(ErrorCode::CANCELLED)) return loaded;
    return make_error(loaded.is(ErrorCode::DIVERGENT_COMMITTED) ? ErrorCode::DIVERGENT_COMMITTED
                                                                : ErrorCode::QUORUM_LOST,
                      "Kafka groups may need these messages, and $kafka.offsets cannot be read: " +
                          loaded.error().detail);
}

}  // namespace mortar::kafka
