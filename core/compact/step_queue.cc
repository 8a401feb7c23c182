#include "core/compact/step_queue.h"

#include <algorithm>

#include "core/compact/pass_state.h"
#include "core/fiber/deadline.h"
#include "core/produce/publish.h"

namespace mortar {
namespace {

// Together they fit in a mutation.
constexpr std::size_t QUEUED_STEP_COUNT_MAX = 128;
constexpr std::size_t QUEUED_TICK_COUNT_MAX = 2048;
// Producers' records queue behind the chunks in flight.
constexpr std::uint64_t CHUNK_WINDOW_BYTES_MIN = 64U << 10;
constexpr std::uint64_t CHUNK_WINDOW_BYTES_MAX = 2U << 20;
constexpr Duration CHUNK_QUEUE_DELAY_MAX = milliseconds(50);
// The very first may also wait for a new log or segment.
constexpr int PROBING_CHUNK_COUNT = 2;
constexpr Duration CHUNK_COMMIT_WAIT = seconds(10);
// Followers refuse records within the metadata's reserve, and a step may end with a record of the largest size.
constexpr std::uint64_t COMPACTION_FREE_BYTES_MIN = METADATA_SPACE_RESERVE_BYTES + RECORD_BYTES_MAX;
// A follower reports only that it is full. Producers may have passed its watermark before that report came.
constexpr std::uint64_t FULL_FOLLOWER_FREE_BYTES = FREE_SPACE_BYTES_MIN / 2;
static_assert(FULL_FOLLOWER_FREE_BYTES > COMPACTION_FREE_BYTES_MIN);
// The journal may hold a second copy, and a trim may have to copy the rest of a segment.
constexpr std::uint64_t SPACE_PER_STEP_BYTE = 8;
constexpr int SPACE_WAIT_INTERVALS = 15;

Error state_changed() {
    return make_error(ErrorCode::QUORUM_LOST, "the partition changed while it was being compacted");
}

}  // namespace

Result<void> StepQueue::append(Fiber& fiber, PartitionKey source, const Record& chunk,
                               PartitionCompaction& state) {
    MORTAR_TRY(reserve_space(fiber));
    MORTAR_TRY(wait_for_turn(fiber, record_bytes(chunk)));
    const Topic* topic = MORTAR_TRY(parts_.find_compacted(source.topic_id));
    const Partition* companion = MORTAR_TRY(parts_.companion_range(source)).partition;
    // The last step was dropped, or the log has lost chunks that were not synced.
    if ((!steps_.contains(source) && topic->compaction.of(source.partition.value) != state) ||
        companion->end().last != state.pass_last)
        return state_changed();

    const ChunkHead head = MORTAR_TRY(chunk_head_of(chunk));
    // Only a refusal matters here. The log itself tells when the chunk is committed.
    const auto refusal = std::make_shared<std::optional<Error>>();
    parts_.publisher.publish(
        ChunkRequest{companion->key(), chunk},
        PublishCompletion([error = refusal](const Result<PublishReceipt>& receipt) {
            if (!receipt.ok()) *error = receipt.error();
        }));
    if (*refusal) return **refusal;
    MORTAR_SOMETIMES(true, "compaction: chunks are appended");

    const PartitionCompaction before = state;
    const bool is_next = apply_chunk(state, head, survivor_bytes(chunk));
    MORTAR_ASSERT(is_next);
    MORTAR_ASSERT(companion->end().last == state.pass_last);
    add(source, before, state);
    const std::uint64_t bytes = record_bytes(chunk);
    parts_.stats.written_bytes += bytes;
    sent_.push_back({source, state.pass_last, bytes, parts_.env.clock.now(), produced_bytes()});
    sent_bytes_ += bytes;
    room_bytes_ = std::max(room_bytes_.value_or(0), bytes) - bytes;
    return {};
}

void StepQueue::add(PartitionKey source, const PartitionCompaction& before,
                    const PartitionCompaction& after) {
    // Readers never return to records that a step has replaced.
    MORTAR_ASSERT(after.pass >= before.pass);
    MORTAR_ASSERT(after.log_through >= before.log_through);
    steps_.try_emplace(source, Step{before, {}}).first->second.after = after;
    if (!after.tombstones.empty()) add_tick(source.topic_id);
}

bool StepQueue::is_full() const {
    return room_bytes_ == 0U || steps_.size() >= QUEUED_STEP_COUNT_MAX ||
           ticks_.size() >= QUEUED_TICK_COUNT_MAX;
}

// The trims of earlier steps take a while. After one wait in vain, the other partitions fail at once.
Result<void> StepQueue::reserve_space(Fiber& fiber) {
    for (int waited = 0; !room_bytes_; ++waited) {
        std::uint64_t free_bytes = MORTAR_TRY(parts_.env.disk.space(fiber)).free_bytes;
        if (parts_.publisher.admission().are_followers_full())
            free_bytes = std::min(free_bytes, FULL_FOLLOWER_FREE_BYTES);
        if (free_bytes > COMPACTION_FREE_BYTES_MIN) {
            room_bytes_ = std::min(parts_.options.step_bytes,
                                   (free_bytes - COMPACTION_FREE_BYTES_MIN) / SPACE_PER_STEP_BYTE);
            lacks_space_ = false;
        } else if (lacks_space_ || waited == SPACE_WAIT_INTERVALS) {
            lacks_space_ = true;
            return make_error(ErrorCode::NO_SPACE,
                              "compaction needs more than " +
                                  std::to_string(COMPACTION_FREE_BYTES_MIN >> 20) +
                                  " MiB of free disk space");
        } else {
            MORTAR_TRY(pause(fiber));
        }
    }
    return {};
}

Result<void> StepQueue::wait_for_turn(Fiber& fiber, std::uint64_t bytes) {
    const MonoTime deadline = deadline_after(parts_.env.clock, CHUNK_COMMIT_WAIT);
    for (; is_window_full(); sent_.pop_front()) {
        const SentChunk& oldest = sent_.front();
        MORTAR_ASSERT(sent_bytes_ >= oldest.bytes);
        sent_bytes_ -= oldest.bytes;
        // The failure may be another partition's. The step ends, and its commit reports it.
        if (!wait_committed(fiber, oldest.source, oldest.sequence, deadline).ok()) room_bytes_ = 0;
        adjust_window(oldest);
    }
    // While a follower catches up, chunks are throttled like messages.
    if (const MonoTime held = parts_.produce_pace.held_until(); held > parts_.env.clock.now())
        MORTAR_TRY(parts_.env.scheduler.sleep_until(fiber, held));
    // Chunks fill the producers' commit window, so they queue with them, unless those already get the larger share.
    const bool is_behind_producers =
        !sent_.empty() && produced_bytes() - sent_.front().produced_bytes > sent_bytes_;
    // After a timeout it goes ahead.
    if (!is_behind_producers && !parts_.publisher.try_take_turn(bytes))
        (void)parts_.publisher.wait_for_turn(fiber, bytes);
    while (!parts_.is_writable())
        MORTAR_TRY(pause(fiber));
    if (fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
    return {};
}

bool StepQueue::is_window_full() const {
    return timed_count_ < PROBING_CHUNK_COUNT ? !sent_.empty() : sent_bytes_ >= window_bytes_;
}

// A step's first chunks are sent alone, so they show what a commit takes. Others may also wait for a sync that is under
// way. Any more delay means that they fill a link or a disk.
void StepQueue::adjust_window(const SentChunk& committed) {
    const Duration latency = parts_.env.clock.now() - committed.sent_at;
    const Duration fastest = std::min(latency, fastest_commit_.value_or(latency));
    fastest_commit_ = fastest;
    ++timed_count_;
    const std::uint64_t wanted = latency > fastest * 2 + CHUNK_QUEUE_DELAY_MAX
                                     ? window_bytes_ - std::min(window_bytes_, committed.bytes / 2)
                                     : window_bytes_ + committed.bytes / 2;
    // Producers that cause the delay themselves must not starve compaction.
    window_bytes_ = std::clamp(std::max(wanted, produced_bytes() - committed.produced_bytes),
                               CHUNK_WINDOW_BYTES_MIN, CHUNK_WINDOW_BYTES_MAX);
}

std::uint64_t StepQueue::produced_bytes() const {
    return parts_.produce_pace.appended_bytes() - parts_.stats.written_bytes;
}

Result<void> StepQueue::wait_committed(Fiber& fiber, PartitionKey source, Sequence chunk,
                                       MonoTime deadline) {
    while (true) {
        const TopicView::Range range = MORTAR_TRY(parts_.companion_range(source));
        if (range.last >= chunk) return {};
        if (range.partition->end().last < chunk) return state_changed();
        const Result<void> woken = range.partition->committed().wait(fiber, deadline);
        if (woken.is(ErrorCode::TIMED_OUT))
            return make_error(ErrorCode::QUORUM_LOST,
                              "no majority has stored the compacted messages");
        MORTAR_TRY(woken);
    }
}

Result<void> StepQueue::commit(Fiber& fiber) {
    const MonoTime deadline = deadline_after(parts_.env.clock, CHUNK_COMMIT_WAIT);
    for (auto& [source, step] : steps_)
        step.outcome = prepare(fiber, source, step, deadline);
    const Result<void> proposed =
        steps_.empty() && ticks_.empty() ? Result<void>() : propose(fiber);
    if (fiber.is_cancelled()) return make_error(ErrorCode::CANCELLED);
    for (const auto& [source, step] : steps_) {
        const Result<void>& outcome = step.outcome.ok() ? proposed : step.outcome;
        const bool has_switched = outcome.ok() && step.after.pass_last > step.before.pass_last;
        MORTAR_SOMETIMES(has_switched, "compaction: readers are switched");
        if (has_switched && !step.after.is_pass_running()) ++parts_.stats.pass_count;
        on_step_(source, outcome);
    }
    steps_.clear();
    ticks_.clear();
    sent_.clear();
    sent_bytes_ = 0;
    fastest_commit_.reset();
    timed_count_ = 0;
    room_bytes_.reset();
    return {};
}

Result<void> StepQueue::prepare(Fiber& fiber, PartitionKey source, Step& step, MonoTime deadline) {
    if (step.after.pass_last == step.before.pass_last) return {};
    MORTAR_TRY(wait_committed(fiber, source, step.after.pass_last, deadline));
    MORTAR_SOMETIMES(true, "compaction: chunks are committed");
    step.companion_trimmed = MORTAR_TRY(last_replaced_chunk(fiber, source, step.after));
    // No chunk of the running pass is trimmed.
    MORTAR_ASSERT(step.companion_trimmed <= step.after.pass_after);
    return {};
}

// The last chunk of the previous pass that ends at or before the cursor.
Result<Sequence> StepQueue::last_replaced_chunk(Fiber& fiber, PartitionKey source,
                                                const PartitionCompaction& state) {
    if (state.cursor == state.log_through) return state.pass_after;
    Sequence low;
    Sequence high = state.pass_after;
    while (true) {
        const TopicView::Range range = MORTAR_TRY(parts_.companion_range(source));
        low = std::max(low, Sequence(range.first.value - 1));
        if (low >= high) return high;
        if (range.last < high) return state_changed();
        const Sequence middle = low.plus((sequence_distance(low, high) + 1) / 2);
        const RecordBatch read = MORTAR_TRY(range.partition->read(fiber, middle, middle, 1));
        if (MORTAR_TRY(chunk_head_of(read.records.front())).last <= state.cursor) {
            low = middle;
        } else {
            high = Sequence(middle.value - 1);
        }
    }
}

// A backup copies the logs as they were when it began, so the trims of a switch wait for its end.
Result<void> StepQueue::propose(Fiber& fiber) {
    while (true) {
        // Its steps are checked against the committed state of many topics.
        const auto conflicts = [](const Catalog&) { return true; };
        const Result<MutationId> proposed = parts_.metadata.propose_after(
            fiber, conflicts, [this](const Catalog& catalog) -> Result<MutationBody> {
                if (!catalog.running_backups().empty()) return make_error(ErrorCode::BACKPRESSURE);
                return make_mutation();
            });
        if (proposed.ok()) return {};
        if (!proposed.is(ErrorCode::BACKPRESSURE)) return proposed.error();
        if (parts_.metadata.catalog().running_backups().empty()) continue;
        parts_.env.log.info("compaction_paused", {{"reason", "a backup is running"}});
        waits_for_backup_ = true;
        const Result<void> ended = backup_ended_.wait(fiber);
        waits_for_backup_ = false;
        MORTAR_TRY(ended);
    }
}

Result<MutationBody> StepQueue::make_mutation() {
    CompactionAdvanced mutation;
    for (auto& [source, step] : steps_) {
        if (step.outcome.ok()) step.outcome = check_current(source, step);
        if (step.outcome.ok())
            mutation.steps.push_back({source, step.after, step.companion_trimmed});
    }
    for (const TopicId source : ticks_) {
        if (const Result<const Topic*> topic = parts_.find_compacted(source); topic.ok())
            mutation.ticks.push_back({source, clocks_.now_ms(**topic)});
    }
    if (mutation == CompactionAdvanced{}) return state_changed();
    return MutationBody(std::move(mutation));
}

Result<void> StepQueue::check_current(PartitionKey source, const Step& step) const {
    const Topic* topic = MORTAR_TRY(parts_.find_compacted(source.topic_id));
    if (topic->compaction.of(source.partition.value) != step.before) return state_changed();
    // Giving up lost messages trims the whole companion.
    const Sequence first_new = std::max(step.before.pass_last, step.after.pass_after).next();
    if (MORTAR_TRY(parts_.companion_range(source)).first > first_new) return state_changed();
    return {};
}

Result<void> StepQueue::pause(Fiber& fiber) const {
    return parts_.env.scheduler.sleep_until(
        fiber, deadline_after(parts_.env.clock, parts_.options.interval));
}

}  // namespace mortar
