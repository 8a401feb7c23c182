#include "core/compact/pass_schedule.h"

#include <algorithm>

namespace mortar {
namespace {

// Otherwise a topic that is no longer written would stay at up to twice its live data.
constexpr std::uint64_t IDLE_DIRTY_PERMILLE = 125;

std::uint64_t bytes_between(const PartitionLog& log, Sequence after, Sequence through) {
    __extension__ using Wide = unsigned __int128;
    std::uint64_t bytes = 0;
    Sequence before = log.trimmed().last;
    for (const SegmentExtent& segment : log.extents()) {
        const Sequence low = std::max(before, after);
        const Sequence high = std::min(segment.last, through);
        if (low < high) {
            bytes +=
                static_cast<std::uint64_t>(Wide{segment.size_bytes} * sequence_distance(low, high) /
                                           sequence_distance(before, segment.last));
        }
        before = segment.last;
    }
    return bytes;
}

}  // namespace

CompactionBacklog backlog_of(const CompactionParts& parts, const Topic& topic,
                             const CompactionSettings& settings, const Partition& partition) {
    const PartitionIndex index = partition.key().partition;
    const Sequence start = topic.log_trimmed_through(index.value);
    const Sequence last = partition.readable_seq();
    if (last <= start.next()) return {};
    const MonoTime now = parts.env.clock.now();
    const auto older_than = [&](std::uint64_t age_ms) {
        return partition.arrivals().present_at(now -
                                               milliseconds(static_cast<std::int64_t>(age_ms)));
    };
    // Kafka never compacts its active segment, so applications expect to read what they have just written.
    const auto grace_ms = static_cast<std::uint64_t>(parts.options.grace.to_ms());
    const std::uint64_t kept_ms = std::max(
        settings.min_lag_ms, std::min({grace_ms, settings.segment_ms, settings.max_lag_ms}));
    const Sequence limit =
        std::min({Sequence(last.value - 1), partition.stable_seq(), older_than(kept_ms)});
    if (limit <= start) return {};
    if (older_than(settings.max_lag_ms) > start) return {limit, true};

    const std::uint64_t dirty_bytes = dirty_bytes_of(topic, partition, limit);
    if (dirty_bytes < std::min(settings.segment_bytes, parts.options.dirty_bytes_min) &&
        older_than(settings.segment_ms) <= start)
        return {limit, false};
    const bool settles =
        !topic.settings.contains(SETTING_DIRTY_RATIO) && older_than(grace_ms) >= last;
    const std::uint64_t permille = settles ? IDLE_DIRTY_PERMILLE : settings.dirty_permille;
    const std::uint64_t total_bytes = dirty_bytes + clean_bytes_of(parts, topic, index);
    return {limit, dirty_bytes * 1000 >= total_bytes * permille};
}

std::uint64_t dirty_bytes_of(const Topic& topic, const Partition& partition, Sequence through) {
    return bytes_between(partition.log(),
                         topic.log_trimmed_through(partition.key().partition.value), through);
}

std::uint64_t clean_bytes_of(const CompactionParts& parts, const Topic& topic,
                             PartitionIndex index) {
    const PartitionCompaction& state = topic.compaction.of(index.value);
    const Topic* companion = parts.metadata.catalog().find_topic(topic.compaction.companion);
    const Partition* chunks =
        companion == nullptr ? nullptr : parts.partitions.find({companion->topic_id, index});
    if (state.pass == 0 || chunks == nullptr) return state.pass_bytes;
    const Sequence trimmed = companion->retention.trimmed_through(index.value);
    return trimmed == state.pass_after ? state.pass_bytes
                                       : bytes_between(chunks->log(), trimmed, state.pass_last);
}

}  // namespace mortar
