#include "core/retention/size_watch.h"

#include <string>
#include <utility>

#include "core/fiber/deadline.h"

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

MonoTime SizeWatch::check(const Topic& topic, std::uint64_t windows_bytes) {
    const TopicId topic_id = topic.topic_id;
    if (topic.retention.policy.max_bytes == 0 ||
        !exceeds_limit(topic, windows_bytes + bytes_through(topic_id, ends_of(topic)))) {
        forget(topic_id);
        return NEVER;
    }
    if (const auto found = samples_.find(topic_id); found != samples_.end()) {
        const Sample& earlier = found->second;
        if (env_.clock.now() < earlier.due) return earlier.due;
        const std::uint64_t message_bytes = bytes_through(topic_id, earlier.ends);
        if (!exceeds_limit(topic, windows_bytes + message_bytes)) {
            exceeded_.erase(topic_id);
        } else if (exceeded_.insert(topic_id).second) {
            env_.log.warn("size_limit_exceeded",
                          {{"topic", topic.name},
                           {"max_bytes", std::to_string(topic.retention.policy.max_bytes)},
                           {"message_bytes", std::to_string(message_bytes)},
                           {"deduplication_bytes", std::to_string(windows_bytes)}});
        }
    }
    const MonoTime due = deadline_after(env_.clock, GRACE);
    samples_[topic_id] = {due, ends_of(topic)};
    return due;
}

void SizeWatch::forget(TopicId topic_id) {
    samples_.erase(topic_id);
    exceeded_.erase(topic_id);
}

std::vector<Sequence> SizeWatch::ends_of(const Topic& topic) const {
    std::vector<Sequence> ends(topic.partition_count);
    for (std::uint16_t i = 0; i < topic.partition_count; ++i)
        ends[i] = partitions_.find({topic.topic_id, PartitionIndex(i)})->log().last_sequence();
    return ends;
}

std::uint64_t SizeWatch::bytes_through(TopicId topic_id, const std::vector<Sequence>& ends) const {
    std::uint64_t bytes = 0;
    for (std::size_t i = 0; i < ends.size(); ++i) {
        const Partition* partition =
            partitions_.find({topic_id, PartitionIndex(static_cast<std::uint16_t>(i))});
        if (partition == nullptr) continue;
        for (const SegmentExtent& segment : partition->log().extents())
            bytes += segment.last <= ends[i] ? segment.size_bytes : 0;
    }
    return bytes;
}

}  // namespace mortar
