#include "core/retention/trim_pipeline.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/fiber/large_buffer.h"
#include "core/partition/window_schedule.h"

namespace mortar {
namespace {

constexpr std::size_t WAITING_TRIMS_MAX = 4;
// A log that commits nothing must not keep the memory from the others.
constexpr Duration TRIM_COMMIT_WAIT = seconds(30);
// Large windows take turns, which would be slow if each turn lasted until the next call.
constexpr Duration LARGE_WINDOWS_WAIT = milliseconds(100);
constexpr std::uint64_t WINDOW_BYTES_PER_FREED_BYTE = 4;

bool is_trimmable(const Partition* partition) {
    return partition != nullptr && !partition->is_closed() && !partition->is_quarantined();
}

std::uint64_t removed_bytes(const PartitionLog& log, Sequence last, TrimAt boundary) {
    const bool splits = boundary == TrimAt::RECORD;
    std::uint64_t bytes = 0;
    for (const SegmentExtent& extent : log.extents())
        bytes += extent.last <= last || (splits && bytes == 0) ? extent.size_bytes : 0;
    return bytes;
}

}  // namespace

bool TrimPipeline::request(Sequence through, TrimAt boundary) {
    MORTAR_ASSERT(key_.topic_id != LEDGER_TOPIC && key_ != METADATA_LOG);
    MORTAR_ASSERT(is_idle() || (boundary == TrimAt::SEGMENT && !is_splitting()));
    const Partition* partition = context_.partitions.find(key_);
    if (!is_trimmable(partition)) return false;
    const std::shared_ptr<PartitionLog> log = partition->shared_log();
    const bool splits = boundary == TrimAt::RECORD;
    // What is not known to be committed here may be of a deposed leader.
    through = std::min(through, partition->readable_seq());
    const Sequence last = splits ? log->plan_split(through) : log->plan_trim(through);
    if (last <= log->trimmed().last || (!is_idle() && last <= trims_.back().last)) return true;
    MORTAR_ASSERT(last <= through);                  // T1
    MORTAR_ASSERT(last <= partition->commit_seq());  // T2
    if (!is_idle() && trims_.back().windows.empty()) {
        trims_.back().last = last;
        return true;
    }
    const std::uint64_t freed_bytes =
        removed_bytes(*log, last, boundary) -
        (is_idle() ? 0 : removed_bytes(*log, trims_.back().last, boundary));
    if (trims_.size() == WAITING_TRIMS_MAX || !is_worthwhile(*log, freed_bytes)) return false;
    trims_.push_back({last, boundary, log});
    if (const std::size_t bytes = partition->windows().bytes_through(last);
        bytes > small_windows_bytes(*log))
        trims_.back().memory = std::make_unique<Quota::Claim>(context_.memory, bytes);
    return true;
}

bool TrimPipeline::is_worthwhile(const PartitionLog& log, std::uint64_t freed_bytes) const {
    const std::uint64_t small_bytes = small_windows_bytes(log);
    const std::uint64_t cost = is_idle() ? written_bytes_ : trims_.back().windows.size();
    if (cost <= std::max(small_bytes, freed_bytes * WINDOW_BYTES_PER_FREED_BYTE)) return true;
    // Each interval counts as freeing small_bytes, so that the last removed messages go too.
    const Duration pause = context_.interval * static_cast<std::int64_t>(cost) /
                           static_cast<std::int64_t>(small_bytes * WINDOW_BYTES_PER_FREED_BYTE);
    return is_idle() && context_.clock.now() >= written_at_ + pause;
}

Result<std::uint64_t> TrimPipeline::advance(Fiber& fiber) {
    if (is_idle()) return 0;
    if (trims_.back().windows.empty()) {
        const Result<void> copied = copy_windows(fiber, trims_.back());
        if (!copied.is(ErrorCode::TIMED_OUT)) MORTAR_TRY(copied);
    }
    const Sequence committed = MORTAR_TRY(partition_of(trims_.front()))->commit_seq();
    // The windows have forgotten producers in favor of later records, so those must not be truncated afterwards.
    const auto waiting = std::ranges::find_if(trims_, [committed](const Trim& each) {
        return each.windows.empty() || each.end.last > committed;
    });
    if (waiting == trims_.begin()) {
        if (context_.clock.now() < waiting->expires_at) return 0;
        return make_error(ErrorCode::TIMED_OUT, "the end of the log is not being committed");
    }
    Trim ready = std::move(*std::prev(waiting));
    trims_.erase(trims_.begin(), waiting);
    return carry_out(fiber, std::move(ready));
}

Result<Partition*> TrimPipeline::partition_of(const Trim& trim) const {
    Partition* partition = context_.partitions.find(key_);
    if (!is_trimmable(partition) || partition->shared_log() != trim.log.lock())
        return changed_meanwhile(key_);
    return partition;
}

// TIMED_OUT if large windows still wait for their turn or their commit.
Result<void> TrimPipeline::copy_windows(Fiber& fiber, Trim& trim) {
    const MonoTime deadline = deadline_after(context_.clock, LARGE_WINDOWS_WAIT);
    if (trim.memory != nullptr) MORTAR_TRY(trim.memory->wait(fiber, deadline));
    const Sequence last = trim.last;
    Partition* partition = MORTAR_TRY(partition_of(trim));
    ByteVector buffer = large_buffer(fiber, partition->windows().bytes_through(last));
    partition = MORTAR_TRY(partition_of(trim));
    trim.end = partition->end();
    trim.expires_at = deadline_after(context_.clock, TRIM_COMMIT_WAIT);
    trim.windows =
        partition->windows().encode_through(last, PRODUCER_WINDOW_COUNT, std::move(buffer));
    // Full windows take tens of milliseconds.
    fiber.scheduler().yield_if_due(fiber);
    while (trim.memory != nullptr) {
        partition = MORTAR_TRY(partition_of(trim));
        if (partition->commit_seq() >= trim.end.last) break;
        MORTAR_TRY(partition->committed().wait(fiber, deadline));
    }
    return {};
}

Result<std::uint64_t> TrimPipeline::carry_out(Fiber& fiber, Trim trim) {
    const std::shared_ptr<PartitionLog> log = MORTAR_TRY(partition_of(trim))->shared_log();
    if (MORTAR_TRY(log->epoch_at(fiber, trim.end.last)) != trim.end.leader_epoch)
        return changed_meanwhile(key_);
    const std::uint64_t bytes = removed_bytes(*log, trim.last, trim.boundary);
    const std::size_t windows_bytes = trim.windows.size();
    MORTAR_ASSERT(windows_bytes > 0);  // T3: the start file stands in for the records
    MORTAR_TRY(log->trim(fiber, trim.last, std::move(trim.windows)));
    MORTAR_ASSERT(log->trimmed().last >= trim.last);
    written_bytes_ = windows_bytes;
    written_at_ = context_.clock.now();
    return bytes;
}

}  // namespace mortar
