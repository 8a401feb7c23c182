#include "core/partition/log_trimmer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/fiber/deadline.h"

namespace mortar {
namespace {

// Only whole segments go, so a topic with a size limit needs several in each partition.
constexpr std::uint64_t SEGMENTS_PER_SIZE_LIMIT = 8;
constexpr std::uint64_t LIMITED_SEGMENT_BYTES_MIN = 64u << 10;
// A trim costs several syncs. After one that freed less than this, the log waits for some intervals.
constexpr std::uint64_t WORTHWHILE_TRIM_BYTES = 1u << 20;
constexpr std::int64_t PAUSE_INTERVALS = 5;
constexpr std::int64_t LOOKS_PER_INTERVAL = 4;

}  // namespace

void LogTrimmer::run(Fiber& fiber) {
    while (trim_all(fiber).ok()) {
        const MonoTime next = deadline_after(env_.clock, interval_ / LOOKS_PER_INTERVAL);
        if (!env_.scheduler.sleep_until(fiber, next).ok()) return;
    }
}

void LogTrimmer::limit_segments(const Topic& topic) {
    const std::uint64_t max_bytes = topic.retention.policy.max_bytes;
    std::uint64_t segment_bytes = UINT64_MAX;
    if (max_bytes > 0) {
        limited_.insert(topic.topic_id);
        segment_bytes = std::max(max_bytes / topic.partition_count / SEGMENTS_PER_SIZE_LIMIT,
                                 LIMITED_SEGMENT_BYTES_MIN);
    } else if (limited_.erase(topic.topic_id) == 0) {
        return;
    }
    for (std::uint16_t i = 0; i < topic.partition_count; ++i) {
        if (Partition* partition = partitions_.find({topic.topic_id, PartitionIndex(i)}))
            partition->log().limit_segments(segment_bytes);
    }
}

// CANCELLED is the only error.
Result<void> LogTrimmer::trim_all(Fiber& fiber) {
    std::erase_if(paused_,
                  [now = env_.clock.now()](const auto& each) { return each.second <= now; });
    std::vector<std::pair<PartitionKey, Sequence>> due;
    for (const auto& [topic_id, topic] : metadata_.catalog().topics()) {
        limit_segments(topic);
        for (std::size_t i = 0; i < topic.retention.trimmed.size(); ++i) {
            const PartitionKey key{topic_id, PartitionIndex(static_cast<std::uint16_t>(i))};
            if (!paused_.contains(key)) due.emplace_back(key, topic.retention.trimmed[i]);
        }
    }
    for (const auto& [key, through] : due)
        MORTAR_TRY(trim(fiber, key, through));
    return {};
}

Result<void> LogTrimmer::trim(Fiber& fiber, PartitionKey key, Sequence through) {
    const Result<std::uint64_t> freed = partitions_.trim(fiber, key, through);
    if (freed.is(ErrorCode::CANCELLED)) return freed.error();
    if (freed.ok() && (*freed == 0 || *freed >= WORTHWHILE_TRIM_BYTES)) return {};
    paused_[key] = deadline_after(env_.clock, interval_ * PAUSE_INTERVALS);
    if (!freed.ok() && !freed.is(ErrorCode::TIMED_OUT))
        env_.log.warn("log_not_trimmed",
                      {{"log", log_name(key)}, {"reason", freed.error().to_string()}});
    return {};
}

}  // namespace mortar
