#include "core/deliver/gap_skipper.h"

#include <utility>

namespace mortar {

void GapSkipper::on_released(const GroupProgress& group, PartitionIndex partition) {
    if (!metadata_.catalog().features().stored_batches || !unreached_end(group, partition)) return;
    queue_.insert({group.group_id(), partition});
    if (!std::exchange(is_running_, true))
        fibers_.spawn("deliver.skip", [this](Fiber& fiber) { run(fiber); });
}

void GapSkipper::run(Fiber& fiber) {
    while (!queue_.empty()) {
        const LedgerKey key = queue_.extract(queue_.begin()).value();
        const std::shared_ptr<GroupProgress> group = store_.find(key.group_id);
        if (group == nullptr) continue;
        group->pin();
        const Result<void> skipped = skip_gaps(fiber, *group, key.partition);
        group->unpin();
        if (skipped.is(ErrorCode::CANCELLED)) break;
        scheduler_.yield(fiber);
    }
    is_running_ = false;
}

Result<void> GapSkipper::skip_gaps(Fiber& fiber, const GroupProgress& group,
                                   PartitionIndex partition) {
    GroupPartition& progress = group.partition(partition);
    while (const std::optional<Sequence> end = unreached_end(group, partition)) {
        const Sequence from = progress.book().next_first();
        const Messages found =
            MORTAR_TRY(messages_.read(fiber, {group.topic_id(), partition}, from, *end, 1));
        if (!found.is_gap()) break;
        progress.skip(from, found.next);
        scheduler_.yield(fiber);
    }
    return {};
}

std::optional<Sequence> GapSkipper::unreached_end(const GroupProgress& group,
                                                  PartitionIndex partition) const {
    const GroupPartition& progress = group.partition(partition);
    if (progress.has_ended() || progress.has_owner()) return std::nullopt;
    const Partition* log = partitions_.find({group.topic_id(), partition});
    if (log == nullptr || log->is_quarantined() ||
        progress.book().next_first() > log->readable_seq())
        return std::nullopt;
    return log->readable_seq();
}

}  // namespace mortar
