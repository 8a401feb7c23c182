#include "core/log/stale_segments.h"

#include <algorithm>

#include "core/log/whole_file.h"

namespace mortar {

void StaleSegments::note_file_start(std::size_t index, ByteSpan bytes) {
    if (bytes.size() < FILE_START_BYTES) return;
    first_epochs_.resize(segments_.size());
    first_epochs_[index] = unverified_leader_epoch(bytes.subspan(FIRST_RECORD_OFFSET));
}

Result<std::vector<std::size_t>> StaleSegments::set_aside(Fiber& fiber, const LogEnd& synced,
                                                          std::optional<Checkpoint>& checkpoint) {
    if (!find(synced).empty()) MORTAR_TRY(verify_first_epochs(fiber));
    std::vector<std::size_t> stale = find(synced);
    if (!stale.empty() && checkpoint) {
        checkpoint->durable_offset = Checkpoint::OFFSET_UNKNOWN;
        MORTAR_TRY(write_checkpoint(fiber, env_.disk, directory_, *checkpoint));
    }
    std::ranges::reverse(stale);
    for (const std::size_t i : stale) {
        const std::string file_name = segment_file_name(segments_[i]->base_sequence());
        const std::string new_name = file_name + std::string(TMP_SUFFIX);
        env_.log.warn("stale_segment_set_aside",
                      {{"path", segments_[i]->path()},
                       {"renamed_to", new_name},
                       {"reason", "it is from an old copy and holds truncated records"}});
        MORTAR_TRY(publish_file(fiber, env_.disk, directory_, file_name, new_name));
    }
    return stale;
}

// A log that never returns to the later epoch is left to replication: it is diverged, and partly repaired.
std::vector<std::size_t> StaleSegments::find(const LogEnd& synced) const {
    std::vector<std::size_t> stale;
    std::size_t confirmed_count = 0;
    LeaderEpoch latest;
    for (std::size_t i = 0; i < first_epochs_.size(); ++i) {
        const std::optional<LeaderEpoch> first_epoch = first_epochs_[i];
        if (!first_epoch) continue;
        if (*first_epoch < latest) stale.push_back(i);
        if (*first_epoch >= latest ||
            (synced.leader_epoch >= latest && synced.last >= segments_[i]->base_sequence()))
            confirmed_count = stale.size();
        latest = std::max(latest, *first_epoch);
    }
    stale.resize(confirmed_count);
    return stale;
}

Result<void> StaleSegments::verify_first_epochs(Fiber& fiber) {
    for (std::size_t i = 0; i < first_epochs_.size(); ++i) {
        if (!first_epochs_[i]) continue;
        Segment& segment = *segments_[i];
        RecordScan scan = MORTAR_TRY(segment.scan(fiber));
        const auto found = MORTAR_TRY(scan.next(fiber, segment.base_sequence()));
        first_epochs_[i].reset();
        if (found) first_epochs_[i] = found->record.leader_epoch;
        segment.close_file();
    }
    return {};
}

}  // namespace mortar
