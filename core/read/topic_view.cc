#include "core/read/topic_view.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/produce/publish.h"

namespace mortar {
namespace {

constexpr Duration TERM_RECHECK_INTERVAL = milliseconds(50);

}  // namespace

Result<const Topic*> TopicView::find(TopicId topic_id) const {
    if (metadata_.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "no topic has that id");
    return topic;
}

Result<TopicView::Range> TopicView::range_of(PartitionKey key) const {
    const Topic* topic = MORTAR_TRY(find(key.topic_id));
    if (key.partition.value >= topic->partition_count) {
        return make_error(ErrorCode::UNKNOWN_PARTITION, "the topic has " +
                                                            std::to_string(topic->partition_count) +
                                                            " partitions, numbered from 0");
    }
    Partition* partition = partitions_.find(key);
    if (partition != nullptr && partition->is_offline()) return offline_error(key, *partition);
    if (partition != nullptr && partition->is_quarantined() && !term_.has_peers)
        return make_error(ErrorCode::DIVERGENT_COMMITTED,
                          "partition " + log_name(key) + " is corrupt");
    if (partition == nullptr || partition->is_quarantined() || partition->is_closed()) {
        return make_error(ErrorCode::QUORUM_LOST,
                          "partition " + log_name(key) + " is being opened or repaired: retry");
    }
    const Sequence trimmed = topic->retention.trimmed_through(key.partition.value);
    // Only what was committed is trimmed or compacted, although a new leader may not know that yet.
    const Sequence known = topic->log_trimmed_through(key.partition.value);
    return Range{partition, trimmed.next(), std::max(partition->readable_seq(), known),
                 std::max(partition->stable_seq(), known)};
}

Result<TopicView::Range> TopicView::range_at(TopicId topic_id, const ReadPosition& position) const {
    const Range range = MORTAR_TRY(range_of({topic_id, position.partition}));
    if (position.sequence >= range.first && position.sequence <= range.last.next()) return range;
    const auto text = [](auto id) { return std::to_string(id.value); };
    const std::string holds = range.first > range.last
                                  ? " is empty and continues at " + text(range.first)
                                  : " holds " + text(range.first) + " to " + text(range.last);
    return make_error(ErrorCode::OUT_OF_RANGE, "sequence " + text(position.sequence) +
                                                   " is out of range: partition " +
                                                   text(position.partition) + holds);
}

Result<void> TopicView::wait_for_ends(Fiber& fiber, TopicId topic_id,
                                      std::span<const PartitionIndex> partitions) const {
    const Skipped skipped = MORTAR_TRY(
        wait_for_noted_ends(fiber, note_ends(topic_id, partitions, StalledAppends::AWAITED),
                            deadline_after(clock_, QUORUM_TIMEOUT)));
    return skipped.empty() ? Result<void>() : skipped.begin()->second;
}

Result<void> TopicView::wait_for_readable_ends(Fiber& fiber, TopicId topic_id,
                                               std::span<const PartitionIndex> partitions) const {
    const Skipped skipped = MORTAR_TRY(wait_for_available_ends(fiber, topic_id, partitions));
    return skipped.empty() ? Result<void>() : skipped.begin()->second;
}

Result<TopicView::Skipped> TopicView::wait_for_available_ends(
    Fiber& fiber, TopicId topic_id, std::span<const PartitionIndex> partitions) const {
    return wait_for_noted_ends(fiber, note_ends(topic_id, partitions),
                               deadline_after(clock_, QUORUM_TIMEOUT));
}

// A step of the wall clock decides only whether a reader waits for records that nobody was told of.
Sequence TopicView::end_without_stalled_appends(const Partition& partition) const {
    const std::optional<LeaderEpoch> leader_epoch = metadata_.leading_in();
    const auto timeout_ms = static_cast<std::uint64_t>(QUORUM_TIMEOUT.to_ms());
    if (!leader_epoch ||
        clock_.recent_wall_unix_ms() < partition.latest_time_in(*leader_epoch) + timeout_ms)
        return partition.end().last;
    return std::max(partition.inherited_end(*leader_epoch), partition.commit_seq());
}

TopicView::NotedEnds TopicView::note_ends(TopicId topic_id,
                                          std::span<const PartitionIndex> partitions,
                                          StalledAppends stalled) const {
    NotedEnds noted{topic_id, {}, {}};
    for (const PartitionIndex index : partitions) {
        const Result<Range> range = range_of({topic_id, index});
        if (!range.ok()) {
            noted.skipped.emplace(index, range.error());
            continue;
        }
        const Sequence end = stalled == StalledAppends::AWAITED
                                 ? range->partition->end().last
                                 : end_without_stalled_appends(*range->partition);
        if (end > range->last) noted.uncommitted.push_back({index, end});
    }
    return noted;
}

Result<TopicView::Skipped> TopicView::wait_for_noted_ends(Fiber& fiber, NotedEnds noted,
                                                          MonoTime deadline) const {
    auto& [topic_id, skipped, ends] = noted;
    MORTAR_SOMETIMES(!ends.empty(), "query: waits for the end to be committed");
    for (const ReadPosition& end : ends) {
        while (true) {
            const Result<Range> range = range_of({topic_id, end.partition});
            if (!range.ok()) skipped.emplace(end.partition, range.error());
            if (!range.ok() || range->last >= end.sequence) break;
            const Result<void> woken = range->partition->committed().wait(
                fiber, std::min(deadline, deadline_after(clock_, TERM_RECHECK_INTERVAL)));
            if (!woken.is(ErrorCode::TIMED_OUT)) {
                MORTAR_TRY(woken);
                continue;
            }
            // A deposed leader commits nothing, and cannot stand for election until its requests have ended.
            if (clock_.now() >= deadline || term_.check_lease().is(ErrorCode::STALE_LEADER_EPOCH))
                return make_error(ErrorCode::QUORUM_LOST,
                                  "the end of a partition is not committed: retry");
        }
    }
    return skipped;
}

Result<std::vector<PartitionIndex>> TopicView::all_partitions(TopicId topic_id) const {
    std::vector<PartitionIndex> partitions(MORTAR_TRY(find(topic_id))->partition_count);
    for (std::size_t i = 0; i < partitions.size(); ++i)
        partitions[i] = PartitionIndex(static_cast<std::uint16_t>(i));
    return partitions;
}

}  // namespace mortar
