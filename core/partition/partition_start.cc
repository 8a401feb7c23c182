// The part of Partition and PartitionTable that moves the start of a log: trimming, and adopting a peer's start.
#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/log/journal.h"
#include "core/log/whole_file.h"
#include "core/partition/partition.h"

namespace mortar {
namespace {

constexpr Duration TRIM_COMMIT_WAIT = milliseconds(500);

Error changed_meanwhile(PartitionKey key) {
    return make_error(ErrorCode::LOG_CLOSED, log_name(key) + " changed meanwhile");
}

}  // namespace

Result<LogStart> Partition::read_start(Fiber& fiber) {
    const std::shared_ptr<PartitionLog> log = log_;
    return log->read_start(fiber);
}

Result<void> Partition::adopt_start(Fiber& fiber, const LogStart& start) {
    return table_.adopt_start(fiber, key_, start);
}

Result<std::uint64_t> PartitionTable::trim(Fiber& fiber, PartitionKey key, Sequence through,
                                           bool splits) {
    const Partition* partition = find(key);
    if (!is_journaled() || partition == nullptr || partition->is_closed() ||
        partition->is_quarantined())
        return 0;
    const std::shared_ptr<PartitionLog> log = partition->log_;
    // What is not known to be committed here may be of a deposed leader.
    through = std::min(through, partition->readable_seq());
    const Sequence last = splits ? log->plan_split(through) : log->plan_trim(through);
    if (last <= log->trimmed().last) return 0;
    // The windows have forgotten producers in favor of later records, so those must not be truncated afterwards.
    const LogEnd end = log->end();
    ByteVector windows = partition->windows_.through(last).encode(last);
    MORTAR_TRY(wait_committed(fiber, key, *log, end.last));
    if (MORTAR_TRY(log->epoch_at(fiber, end.last)) != end.leader_epoch)
        return changed_meanwhile(key);
    std::uint64_t bytes = 0;
    for (const SegmentExtent& extent : log->extents()) {
        bytes += extent.last <= last || (splits && bytes == 0) ? extent.size_bytes : 0;
    }
    MORTAR_TRY(log->trim(fiber, last, std::move(windows)));
    return bytes;
}

Result<void> PartitionTable::wait_committed(Fiber& fiber, PartitionKey key, const PartitionLog& log,
                                            Sequence through) {
    const MonoTime deadline = deadline_after(env_.clock, TRIM_COMMIT_WAIT);
    while (true) {
        Partition* partition = find(key);
        if (partition == nullptr || &partition->log() != &log) return changed_meanwhile(key);
        if (partition->commit_seq() >= through) return {};
        MORTAR_TRY(partition->committed().wait(fiber, deadline));
    }
}

Result<void> PartitionTable::adopt_start(Fiber& fiber, PartitionKey key, const LogStart& start) {
    if (!is_journaled())
        return make_error(ErrorCode::UPGRADE_REQUIRED, "this node's data is not in format 2 yet");
    const Mutex::Guard guard = MORTAR_TRY(topology_.lock(fiber));
    Partition* partition = find(key);
    if (partition == nullptr || partition->is_closed()) return changed_meanwhile(key);
    // A corrupt log loses the segment that holds the start. What it claims must outlive that.
    if (partition->faulty_from()) {
        Journal& journal = *log_options_.journal;
        MORTAR_TRY(
            journal.save_progress(fiber, key, journal.table().at(key).progress.durable.last));
    }
    if (partition->is_closed() || start.trimmed.last <= partition->trimmed().last ||
        (!partition->faulty_from() && partition->end().last >= start.trimmed.last))
        return changed_meanwhile(key);
    Result<void> written = close_log(fiber, *partition);
    partition->end_log();
    if (partition->is_closed()) return written;  // it is opened again for that
    const std::string folder = partition_folder(key);
    if (written.ok()) written = make_folders_durably(fiber, env_.disk, folder);
    if (written.ok()) written = write_log_start(fiber, env_.disk, folder, start);
    MORTAR_TRY(open_again(fiber, *partition));
    return written;
}

}  // namespace mortar
