#include "core/log/journal_replay.h"

#include <algorithm>

#include "core/log/cut_id.h"
#include "core/log/record.h"

namespace mortar {

JournalReplay::JournalReplay(const JournalEntry& entry, const std::optional<Checkpoint>& checkpoint,
                             bool has_checkpoint_file, bool is_replicated) {
    is_checkpoint_old_ = checkpoint && is_earlier_cut_id(checkpoint->cut_id, entry.progress.cut_id);
    if (checkpoint && !is_checkpoint_old_) {
        cut_id_ = checkpoint->cut_id;
    } else if ((is_replicated && has_checkpoint_file) || entry.was_truncated()) {
        cut_id_.reset();
    }
    const auto counts = [&](std::uint64_t cut_id) {
        return cut_id_ ? *cut_id_ == cut_id : !is_earlier_cut_id(cut_id, entry.progress.cut_id);
    };
    is_cut_id_new_ = !counts(entry.progress.cut_id);
    if (!is_cut_id_new_) {
        stored_ = entry.progress.stored;
        claimed_ = entry.progress.durable;
    }
    for (const JournalSection& section : entry.backlog) {
        MORTAR_SOMETIMES(!counts(section.cut_id), "journal: records of before a cut are ignored");
        if (!counts(section.cut_id)) continue;
        if (section.last.last > claimed_.last) claimed_ = section.last;
        if (cut_id_) sections_.push_back(section);
    }
}

bool JournalReplay::contradicts(const LogEnd& end) const {
    // Epochs never fall along a log.
    const auto lacks = [&end](const LogEnd& synced) {
        return end.last >= synced.last && end.leader_epoch < synced.leader_epoch;
    };
    return lacks(stored_) || lacks(claimed_) || (is_checkpoint_old_ && end != claimed_);
}

JournalReplay::Records JournalReplay::after(const LogEnd& end) const {
    Records found{{}, {}, end};
    // Records that were carried forward can follow later ones.
    std::vector<const JournalSection*> sections;
    for (const JournalSection& section : sections_) {
        if (section.last.last > end.last) sections.push_back(&section);
    }
    std::ranges::stable_sort(sections, {}, [](const auto* each) { return each->previous.last; });
    for (const JournalSection* section : sections) {
        // J3: a truncated record never returns.
        MORTAR_ASSERT(cut_id_ == section->cut_id);
        LogEnd previous = section->previous;
        for (ByteSpan rest = section->records; !rest.empty();) {
            const Result<Record> record = parse_record(rest);
            if (!record.ok() || record->sequence != previous.last.next()) break;
            const ByteSpan bytes = rest.first(record_bytes(*record));
            rest = rest.subspan(bytes.size());
            const bool continues = previous == found.end;
            previous = {record->last(), record->leader_epoch};
            if (!continues) continue;
            found.records.push_back(bytes);
            found.end = previous;
        }
        if (found.owners.empty() || found.owners.back() != section->owner)
            found.owners.push_back(section->owner);
    }
    return found;
}

}  // namespace mortar
