#include "core/retention/trim_log.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/fiber/large_buffer.h"

namespace mortar {
namespace {

constexpr Duration TRIM_COMMIT_WAIT = milliseconds(500);

Result<void> wait_committed(Fiber& fiber, PartitionTable& partitions, PartitionKey key,
                            const PartitionLog& log, Sequence through, MonoTime deadline) {
    while (true) {
        Partition* partition = partitions.find(key);
        if (partition == nullptr || &partition->log() != &log) return changed_meanwhile(key);
        if (partition->commit_seq() >= through) return {};
        MORTAR_TRY(partition->committed().wait(fiber, deadline));
    }
}

bool is_trimmable(const Partition* partition) {
    return partition != nullptr && !partition->is_closed() && !partition->is_quarantined();
}

}  // namespace

Result<std::uint64_t> trim_log(Fiber& fiber, const Clock& clock, PartitionTable& partitions,
                               PartitionKey key, Sequence through, TrimAt boundary) {
    MORTAR_ASSERT(key.topic_id != LEDGER_TOPIC && key != METADATA_LOG);
    const Partition* partition = partitions.find(key);
    if (!is_trimmable(partition)) return 0;
    const std::shared_ptr<PartitionLog> log = partition->shared_log();
    const bool splits = boundary == TrimAt::RECORD;
    // What is not known to be committed here may be of a deposed leader.
    through = std::min(through, partition->readable_seq());
    const Sequence last = splits ? log->plan_split(through) : log->plan_trim(through);
    if (last <= log->trimmed().last) return 0;
    MORTAR_ASSERT(last <= through);                  // T1
    MORTAR_ASSERT(last <= partition->commit_seq());  // T2
    ByteVector buffer = large_buffer(fiber, partition->windows().bytes_through(last));
    partition = partitions.find(key);
    if (!is_trimmable(partition) || &partition->log() != log.get()) return changed_meanwhile(key);
    // The windows have forgotten producers in favor of later records, so those must not be truncated afterwards.
    const LogEnd end = log->end();
    ByteVector windows =
        partition->windows().encode_through(last, PRODUCER_WINDOW_COUNT, std::move(buffer));
    // Full windows take tens of milliseconds.
    fiber.scheduler().yield_if_due(fiber);
    MORTAR_TRY(wait_committed(fiber, partitions, key, *log, end.last,
                              deadline_after(clock, TRIM_COMMIT_WAIT)));
    if (MORTAR_TRY(log->epoch_at(fiber, end.last)) != end.leader_epoch)
        return changed_meanwhile(key);
    std::uint64_t bytes = 0;
    for (const SegmentExtent& extent : log->extents()) {
        bytes += extent.last <= last || (splits && bytes == 0) ? extent.size_bytes : 0;
    }
    MORTAR_ASSERT(!windows.empty());  // T3: the start file stands in for the records
    MORTAR_TRY(log->trim(fiber, last, std::move(windows)));
    MORTAR_ASSERT(log->trimmed().last >= last);
    return bytes;
}

}  // namespace mortar
