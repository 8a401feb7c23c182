#include "core/retention/log_trimmer.h"

#include <algorithm>
#include <utility>

#include "core/fiber/concurrently.h"
#include "core/fiber/deadline.h"
#include "core/log/block_layout.h"
#include "core/log/journal.h"
#include "core/retention/trim_log.h"

namespace mortar {
namespace {

// Whole segments go without being copied, so a topic with a size limit needs several in each partition.
constexpr std::uint64_t SEGMENTS_PER_SIZE_LIMIT = 8;
constexpr std::uint64_t SMALL_SEGMENT_BYTES = 64u << 10;
// The header takes a whole block, and so does a batch. With less room, each record would get a file of its own.
constexpr std::uint64_t LIMITED_SEGMENT_BYTES_MIN = 4 * BLOCK_BYTES;
// A trim costs several syncs. After one that freed less than this, a log without a size limit waits for some intervals.
constexpr std::uint64_t WORTHWHILE_TRIM_BYTES = 1u << 20;
constexpr std::int64_t PAUSE_INTERVALS = 5;
constexpr std::int64_t LOOKS_PER_INTERVAL = 4;
// Under traffic a segment mostly goes as a whole in this time.
constexpr std::int64_t SPLIT_AFTER_INTERVALS = 2;
constexpr std::optional<std::uint64_t> NO_SPLIT;
constexpr std::size_t TRIMMING_FIBERS = 32;
constexpr std::size_t TRIMMER_PATROL_COUNT = 32;

// Less than this is not worth a segment of its own, or a split.
std::uint64_t small_segment_bytes(const PartitionLog& log) {
    return std::min(SMALL_SEGMENT_BYTES, log.segment_max_bytes() / 4);
}

}  // namespace

std::uint64_t limited_segment_bytes(const Topic& topic, const PartitionLog& log) {
    const std::uint64_t max_bytes = topic.retention.policy.max_bytes;
    if (max_bytes == 0) return log.segment_max_bytes();
    const std::uint64_t share = max_bytes / topic.partition_count / SEGMENTS_PER_SIZE_LIMIT;
    return std::min(std::max({share, small_segment_bytes(log), LIMITED_SEGMENT_BYTES_MIN}),
                    log.segment_max_bytes());
}

namespace {

// Each segment costs the same syncs, so a node that falls behind catches up by making larger ones.
std::uint64_t next_segment_bytes(const Topic& topic, std::size_t partition,
                                 const PartitionLog& log) {
    const std::uint64_t usual = limited_segment_bytes(topic, log);
    if (usual >= WORTHWHILE_TRIM_BYTES || usual == log.segment_max_bytes()) return usual;
    std::uint64_t overdue = 0;
    for (const SegmentExtent& segment : log.extents()) {
        if (segment.last <= topic.retention.trimmed_through(partition))
            overdue += segment.size_bytes;
    }
    return std::clamp(overdue, usual, WORTHWHILE_TRIM_BYTES);
}

}  // namespace

LogTrimmer::LogTrimmer(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                       Journal& journal, Duration interval)
    : env_(env),
      metadata_(metadata),
      partitions_(partitions),
      journal_(journal),
      interval_(interval),
      agenda_(TRIMMER_PATROL_COUNT) {}

void LogTrimmer::run(Fiber& fiber) {
    while (true) {
        const MonoTime next = deadline_after(env_.clock, interval_ / LOOKS_PER_INTERVAL);
        if (!run_round(fiber).ok() || !env_.scheduler.sleep_until(fiber, next).ok()) return;
    }
}

void LogTrimmer::on_applied(const Mutation& mutation) {
    if (mutation.mutation_id == followed_.next()) followed_ = mutation.mutation_id;
    if (const auto* trimmed = std::get_if<TopicTrimmed>(&mutation.body)) {
        agenda_.add(trimmed->topic_id);
    } else if (const auto* batch = std::get_if<RetentionAdvanced>(&mutation.body)) {
        for (const TopicTrimmed& step : batch->trimmed)
            agenda_.add(step.topic_id);
    } else if (const auto* set = std::get_if<RetentionSet>(&mutation.body)) {
        agenda_.add(set->topic_id);
    } else if (const auto* added = std::get_if<PartitionsAdded>(&mutation.body)) {
        agenda_.add(added->topic_id);
        agenda_.add(added->topic_id.next());
    } else if (const auto* deleted = std::get_if<TopicDeleted>(&mutation.body)) {
        agenda_.add(deleted->topic_id);
        agenda_.add(deleted->topic_id.next());
    }
}

// CANCELLED is the only error.
Result<void> LogTrimmer::run_round(Fiber& fiber) {
    // At the start, and when a snapshot has replaced the catalog.
    const MutationId last = metadata_.catalog().last_mutation();
    if (std::exchange(followed_, last) != last) {
        for (const auto& [topic_id, topic] : metadata_.catalog().topics()) {
            if (topic.retention != TopicRetention{}) agenda_.add(topic_id);
        }
    }
    MORTAR_ASSERT(copying_bytes_ == 0);  // every job of the last round has ended
    std::vector<Job> jobs;
    for (const TopicId topic_id : agenda_.take_due(metadata_.catalog(), env_.clock.now())) {
        visit(topic_id, jobs);
        env_.scheduler.yield_if_due(fiber);
    }
    if (jobs.empty()) return {};
    const auto run_job = [&](Fiber& worker, std::size_t index) -> Result<void> {
        const Job& job = jobs[index];
        const Result<std::uint64_t> freed = trim(worker, job);
        if (freed.is(ErrorCode::CANCELLED)) return freed.error();
        if (freed.ok()) on_freed(*freed);
        const Partition* partition = partitions_.find(job.key);
        if (!freed.ok() && partition != nullptr && partition->trimmed().last > job.progress->start)
            job.progress->has_leftovers = true;
        const bool was_little = freed.ok() && *freed > 0 && *freed < WORTHWHILE_TRIM_BYTES;
        if ((was_little && !job.is_limited) || (!freed.ok() && !freed.is(ErrorCode::TIMED_OUT)))
            job.progress->paused_until = deadline_after(env_.clock, interval_ * PAUSE_INTERVALS);
        if (!freed.ok() && !freed.is(ErrorCode::TIMED_OUT))
            env_.log.warn("log_not_trimmed",
                          {{"log", log_name(job.key)}, {"reason", freed.error().to_string()}});
        // Most jobs find nothing to do, and then they never suspend.
        env_.scheduler.yield_if_due(worker);
        return {};
    };
    return run_concurrently(fiber, env_.scheduler, "broker.trim", jobs.size(), TRIMMING_FIBERS,
                            run_job);
}

void LogTrimmer::visit(TopicId topic_id, std::vector<Job>& jobs) {
    const Topic* topic = metadata_.catalog().find_topic(topic_id);
    if (topic == nullptr) {
        progress_.erase(topic_id);
        return;
    }
    const TopicRetention& retention = topic->retention;
    for (std::uint16_t i = 0; i < topic->partition_count; ++i) {
        const PartitionKey key{topic_id, PartitionIndex(i)};
        Partition* partition = partitions_.find(key);
        if (partition == nullptr) {
            if (retention != TopicRetention{}) agenda_.add(topic_id);
            return;
        }
        partition->log().limit_segments(next_segment_bytes(*topic, i, partition->log()));
        if (retention.trimmed.empty()) continue;
        MORTAR_ASSERT(retention.trimmed.size() == topic->partition_count);
        std::vector<Progress>& of_topic = progress_[topic_id];
        of_topic.resize(topic->partition_count);
        Progress& progress = of_topic[i];
        if (has_work(*partition, retention.trimmed[i], progress))
            jobs.push_back({key, &progress, retention.policy.max_bytes > 0});
        if (progress.has_leftovers ||
            (progress.start < progress.through && !progress.is_weighed_at_rest))
            agenda_.add(topic_id);
    }
}

bool LogTrimmer::has_work(const Partition& partition, Sequence through, Progress& progress) {
    const MonoTime now = env_.clock.now();
    const Sequence start = partition.trimmed().last;
    const bool was_level = progress.start >= progress.through;
    const bool has_moved = std::exchange(progress.through, through) != through;
    const bool has_new_start = std::exchange(progress.start, start) != start;
    if (has_moved) progress.through_since = now;
    if (has_new_start || was_level) progress.start_since = now;
    const bool is_reopened =
        std::exchange(progress.log, partition.shared_log()).lock().get() != &partition.log();
    const std::uint64_t cut_id = partition.log().cut_id();
    const bool was_truncated = std::exchange(progress.cut_id, cut_id) != cut_id;
    if (has_moved || has_new_start || is_reopened || was_truncated)
        progress.is_trimmed = progress.is_weighed = progress.is_weighed_at_rest = false;
    if (now < progress.paused_until || partition.is_closed() || partition.is_quarantined())
        return false;
    if (progress.has_leftovers) return true;
    if (start >= through) return false;
    return !progress.is_trimmed || (!progress.is_weighed && has_lasted(progress.start_since)) ||
           (!progress.is_weighed_at_rest && has_lasted(progress.through_since));
}

bool LogTrimmer::has_lasted(MonoTime since) const {
    return env_.clock.now() >= since + interval_ * SPLIT_AFTER_INTERVALS;
}

// Returns the bytes that it has freed.
Result<std::uint64_t> LogTrimmer::trim(Fiber& fiber, const Job& job) {
    Progress& progress = *job.progress;
    const Partition* partition = partitions_.find(job.key);
    const Topic* topic = metadata_.catalog().find_topic(job.key.topic_id);
    if (partition == nullptr || topic == nullptr || !journal_.is_enabled()) return 0;
    const bool is_complete = partition->readable_seq() >= progress.through &&
                             !partition->is_closed() && !partition->is_quarantined();
    if (progress.has_leftovers) {
        MORTAR_SOMETIMES(true, "retention: a failed removal is repeated");
        const std::shared_ptr<PartitionLog> log = partition->shared_log();
        MORTAR_TRY(log->trim(fiber, log->trimmed().last, {}));
        progress.has_leftovers = false;
        return 0;
    }
    // A round over many partitions is long, and the catalog moves on during it.
    const Sequence through = topic->retention.trimmed_through(job.key.partition.value);
    const std::uint64_t freed =
        MORTAR_TRY(trim_log(fiber, env_.clock, partitions_, job.key, through, TrimAt::SEGMENT));
    progress.is_trimmed = is_complete;
    const bool is_at_rest = has_lasted(progress.through_since);
    if (freed > 0 || !is_complete || !(is_at_rest || has_lasted(progress.start_since)))
        return freed;
    if (const std::optional<std::uint64_t> kept = MORTAR_TRY(weigh_split(fiber, job)))
        return split(fiber, job, *kept);
    progress.is_weighed = true;
    progress.is_weighed_at_rest = is_at_rest;
    return 0;
}

// Returns the bytes to copy, if that is worthwhile. A position that still moves would have the same records copied again and
// again, so it needs a better yield.
Result<std::optional<std::uint64_t>> LogTrimmer::weigh_split(Fiber& fiber, const Job& job) {
    const Partition* partition = partitions_.find(job.key);
    const Topic* topic = metadata_.catalog().find_topic(job.key.topic_id);
    if (partition == nullptr || topic == nullptr) return NO_SPLIT;
    const std::shared_ptr<PartitionLog> log = partition->shared_log();
    const std::vector<SegmentExtent> segments = log->extents();
    if (segments.empty() || segments.front().size_bytes <= small_segment_bytes(*log))
        return NO_SPLIT;
    const std::uint64_t segment_bytes = limited_segment_bytes(*topic, *log);
    const std::uint64_t removed = MORTAR_TRY(log->bytes_through(fiber, job.progress->through));
    const std::uint64_t kept = std::max(segments.front().size_bytes, removed) - removed;
    const bool is_at_rest = has_lasted(job.progress->through_since);
    const std::uint64_t needed = std::min(is_at_rest ? kept / 4 : kept * 3, segment_bytes);
    const std::uint64_t least = is_at_rest
                                    ? small_segment_bytes(*log)
                                    : std::min(WORTHWHILE_TRIM_BYTES, log->segment_max_bytes() / 4);
    if (removed < std::max(needed, least)) return NO_SPLIT;
    return std::optional(kept);
}

// The copies must not take the space that the journal and the metadata need.
Result<std::uint64_t> LogTrimmer::split(Fiber& fiber, const Job& job, std::uint64_t kept_bytes) {
    const DiskSpace space = MORTAR_TRY(env_.disk.space(fiber));
    if (space.free_bytes < 2 * (copying_bytes_ + kept_bytes)) {
        if (copying_bytes_ > 0) return 0;  // the next round tries again
        return make_error(ErrorCode::NO_SPACE, "no room to copy the rest of a segment");
    }
    copying_bytes_ += kept_bytes;
    Result<std::uint64_t> freed =
        trim_log(fiber, env_.clock, partitions_, job.key, job.progress->through, TrimAt::RECORD);
    MORTAR_ASSERT(copying_bytes_ >= kept_bytes);
    copying_bytes_ -= kept_bytes;
    return freed;
}

// The journal holds a second copy of recent records until its next cleaning.
void LogTrimmer::on_freed(std::uint64_t bytes) {
    freed_bytes_ += bytes;
    if (freed_bytes_ < journal_.options().file_bytes / 4) return;
    freed_bytes_ = 0;
    journal_.request_cleaning();
}

}  // namespace mortar
