#include "core/retention/size_watch.h"

#include <string>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/retention/log_trimmer.h"
#include "core/retention/size_limit.h"

namespace mortar {
namespace {

// The formula of docs/retention.md.
bool exceeds_limit(const Topic& topic, std::uint64_t bytes) {
    constexpr std::uint64_t BYTES_PER_PARTITION = 64u << 10;
    const std::uint64_t max_bytes = topic.retention.policy.max_bytes;
    return bytes > max_bytes &&
           bytes - max_bytes > max_bytes / 4 + BYTES_PER_PARTITION * topic.partition_count;
}

}  // namespace

MonoTime SizeWatch::check(Fiber& fiber, const Topic& topic, std::uint64_t windows_bytes) {
    const TopicId topic_id = topic.topic_id;
    if (topic.retention.policy.max_bytes == 0 ||
        !exceeds_limit(topic, windows_bytes + bytes_through(topic, ends_of(topic)))) {
        forget(topic_id);
        return NEVER;
    }
    Sample& latest = samples_[topic_id];
    if (!latest.ends.empty() && env_.clock.now() < latest.due) return latest.due;
    const MonoTime due = deadline_after(env_.clock, GRACE);
    const Sample earlier = std::exchange(latest, {due, ends_of(topic)});
    if (!earlier.ends.empty())
        review(fiber, Topic(topic), bytes_through(topic, earlier.ends), windows_bytes);
    return due;
}

void SizeWatch::review(Fiber& fiber, const Topic& topic, std::uint64_t message_bytes,
                       std::uint64_t windows_bytes) {
    const Result<std::uint64_t> indivisible = indivisible_bytes(fiber, topic);
    if (!indivisible.ok()) return;
    if (!exceeds_limit(topic,
                       windows_bytes + message_bytes - std::min(message_bytes, *indivisible))) {
        exceeded_.erase(topic.topic_id);
    } else if (exceeded_.insert(topic.topic_id).second) {
        env_.log.warn("size_limit_exceeded",
                      {{"topic", topic.name},
                       {"max_bytes", std::to_string(topic.retention.policy.max_bytes)},
                       {"message_bytes", std::to_string(message_bytes)},
                       {"deduplication_bytes", std::to_string(windows_bytes)}});
    }
}

// A limit removes whole pieces. This is by how much a large record makes each partition's oldest one larger than usual.
Result<std::uint64_t> SizeWatch::indivisible_bytes(Fiber& fiber, const Topic& topic) const {
    std::uint64_t bytes = 0;
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        const Partition* partition = partitions_.find({topic.topic_id, PartitionIndex(i)});
        if (partition == nullptr || partition->is_closed() || partition->is_quarantined()) continue;
        const std::shared_ptr<PartitionLog> log = partition->shared_log();
        const std::uint64_t usual = limited_segment_bytes(topic, *log);
        // The limit does not count the piece of each log that is partly replaced.
        if (topic.compaction.log_through(i) > Sequence(0)) bytes += 2 * usual;
        const std::vector<SegmentExtent> pieces = MORTAR_TRY(log->pieces(fiber, usual));
        const auto oldest = std::ranges::upper_bound(pieces, topic.log_trimmed_through(i), {},
                                                     &SegmentExtent::last);
        if (oldest != pieces.end() && oldest->size_bytes > usual)
            bytes += std::min<std::uint64_t>(oldest->size_bytes - usual, RECORD_BYTES_MAX);
    }
    return bytes;
}

void SizeWatch::forget(TopicId topic_id) {
    samples_.erase(topic_id);
    exceeded_.erase(topic_id);
}

SizeWatch::Ends SizeWatch::ends_of(const Topic& topic) const {
    Ends ends;
    for (const TopicId topic_id : {topic.topic_id, topic.compaction.companion}) {
        for (std::uint16_t i = 0; topic_id != TopicId(0) && i < topic.partition_count; ++i) {
            if (const Partition* partition = partitions_.find({topic_id, PartitionIndex(i)}))
                ends.emplace_back(partition->key(), partition->log().last_sequence());
        }
    }
    return ends;
}

std::uint64_t SizeWatch::bytes_through(const Topic& topic, const Ends& ends) const {
    std::uint64_t bytes = 0;
    for (const auto& [key, end] : ends) {
        const Partition* partition = partitions_.find(key);
        if (partition == nullptr) continue;
        if (limit_counts_records(topic)) {
            bytes += partition->tally().bytes_between(partition->trimmed().last, end);
            continue;
        }
        for (const SegmentExtent& segment : partition->log().extents())
            bytes += segment.last <= end ? segment.size_bytes : 0;
    }
    return bytes;
}

}  // namespace mortar
