#include "core/log/corruption_survey.h"

namespace mortar {
namespace {

// It reads on after a corrupt record. If an older epoch follows, the records before it never belonged to this log.
Result<void> add_epoch_runs(Fiber& fiber, Segment& segment, Sequence last,
                            std::vector<EpochRun>& runs) {
    Result<RecordScan> opened = segment.scan(fiber);
    if (opened.is(ErrorCode::NOT_FOUND)) return {};  // that is the corruption
    RecordScan scan = MORTAR_TRY(std::move(opened));
    Sequence expected = segment.base_sequence();
    while (expected <= last) {
        auto found = MORTAR_TRY(scan.next(fiber, expected));
        if (!found) found = MORTAR_TRY(scan.search(fiber, expected, last, false, UINT64_MAX));
        if (!found || found->record.last() > last) break;
        const LeaderEpoch leader_epoch = found->record.leader_epoch;
        const Sequence sequence = found->record.sequence;
        while (!runs.empty() && runs.back().leader_epoch > leader_epoch)
            runs.pop_back();
        if (runs.empty() || runs.back().leader_epoch < leader_epoch)
            runs.push_back({leader_epoch, sequence, sequence});
        runs.back().last = found->record.last();
        expected = found->record.last().next();
    }
    return {};
}

}  // namespace

DamagedPart find_corrupt_part(const SegmentList& segments, Sequence corrupt_from, Sequence last) {
    const SegmentList::Found found = segments.find(corrupt_from);
    DamagedPart part;
    part.first = found.segment ? found.segment->base_sequence() : segments.trimmed().last.next();
    part.last = found.last.value_or(last);
    part.is_at_end = !found.last;
    MORTAR_ASSERT(part.last >= corrupt_from);
    return part;
}

Result<std::vector<EpochRun>> read_epoch_runs(Fiber& fiber, const SegmentList& segments,
                                              LogAppender& appender, Sequence first) {
    MORTAR_TRY(appender.flush(fiber));
    std::vector<EpochRun> runs;
    const SegmentList::Segments all = segments.snapshot();
    for (std::size_t i = 0; i < all.size(); ++i) {
        if (all[i]->base_sequence() < first) continue;
        const Sequence last = i + 1 == all.size() ? appender.claimed_end().last
                                                  : Sequence(all[i + 1]->base_sequence().value - 1);
        MORTAR_TRY(add_epoch_runs(fiber, *all[i], last, runs));
    }
    return runs;
}

}  // namespace mortar
