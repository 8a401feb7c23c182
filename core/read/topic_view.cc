#include "core/read/topic_view.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/produce/publish.h"

namespace mortar {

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
    if (partition != nullptr && partition->is_offline()) return offline_error(key);
    if (partition != nullptr && partition->is_quarantined() && !has_peers_)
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
    const Skipped skipped = MORTAR_TRY(wait_for_available_ends(fiber, topic_id, partitions));
    return skipped.empty() ? Result<void>() : skipped.begin()->second;
}

Result<TopicView::Skipped> TopicView::wait_for_available_ends(
    Fiber& fiber, TopicId topic_id, std::span<const PartitionIndex> partitions) const {
    const MonoTime deadline = deadline_after(clock_, QUORUM_TIMEOUT);
    Skipped skipped;
    std::vector<ReadPosition> ends;
    for (const PartitionIndex index : partitions) {
        const Result<Range> range = range_of({topic_id, index});
        if (!range.ok()) {
            skipped.emplace(index, range.error());
        } else if (range->partition->end().last > range->last) {
            ends.push_back({index, range->partition->end().last});
        }
    }
    MORTAR_SOMETIMES(!ends.empty(), "query: waits for the end to be committed");
    for (const ReadPosition& end : ends) {
        while (true) {
            const Result<Range> range = range_of({topic_id, end.partition});
            if (!range.ok()) skipped.emplace(end.partition, range.error());
            if (!range.ok() || range->last >= end.sequence) break;
            const Result<void> woken = range->partition->committed().wait(fiber, deadline);
            if (woken.is(ErrorCode::TIMED_OUT))
                return make_error(ErrorCode::QUORUM_LOST,
                                  "the end of a partition is not committed: retry");
            MORTAR_TRY(woken);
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
