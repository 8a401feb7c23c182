#include "core/log/journal_table.h"

#include <algorithm>
#include <utility>

#include "core/log/whole_file.h"

namespace mortar {

bool JournalEntry::was_truncated() const {
    return progress.cut_id != 0 ||
           std::ranges::any_of(backlog, [](const auto& section) { return section.cut_id != 0; });
}

void JournalTable::load(const Manifest& manifest, std::vector<JournalSection> sections) {
    for (const auto& [log, progress] : manifest.logs) {
        JournalEntry& entry = entries_[log];
        entry.progress = entry.saved = progress;
    }
    for (JournalSection& section : sections) {
        JournalEntry& entry = entries_[section.log];
        const bool is_stored = section.cut_id == entry.progress.cut_id &&
                               section.last.last <= entry.progress.stored.last;
        if (!is_stored) entry.backlog.push_back(std::move(section));
    }
}

const JournalEntry* JournalTable::find(PartitionKey log) const {
    const auto found = entries_.find(log);
    return found == entries_.end() ? nullptr : &found->second;
}

std::vector<PartitionKey> JournalTable::written_logs() const {
    std::vector<PartitionKey> logs;
    for (const auto& [log, entry] : entries_) {
        if (entry.progress.durable.last > Sequence(0) || !entry.backlog.empty())
            logs.push_back(log);
    }
    return logs;
}

void JournalTable::forget_if(const std::function<bool(PartitionKey)>& is_deleted) {
    std::erase_if(entries_, [&is_deleted](const auto& each) {
        if (!is_deleted(each.first)) return false;
        MORTAR_ASSERT(each.second.link == nullptr);
        return true;
    });
}

bool JournalTable::is_saved(PartitionKey log, Sequence through) const {
    const JournalEntry* entry = find(log);
    if (entry == nullptr) return true;
    return entry->saved.cut_id == entry->progress.cut_id && entry->saved.durable.last >= through;
}

bool JournalTable::has_changed() const {
    return std::ranges::any_of(
        entries_, [](const auto& each) { return each.second.progress != each.second.saved; });
}

Result<void> JournalTable::save(Fiber& fiber, std::uint64_t first_file, std::uint64_t last_file,
                                const std::function<bool()>& is_done) {
    const Mutex::Guard guard = MORTAR_TRY(saving_.lock(fiber));
    if (is_done && is_done()) return {};
    first_file_ = std::max(first_file_, first_file);
    last_file_ = std::max(last_file_, last_file);
    Manifest manifest{first_file_, last_file_, {}};
    manifest.logs.reserve(entries_.size());
    for (const auto& [log, entry] : entries_) {
        if (entry.progress != LogProgress{}) manifest.logs.emplace_back(log, entry.progress);
    }
    MORTAR_TRY(
        replace_file(fiber, disk_, JOURNAL_DIRECTORY, MANIFEST_NAME, encode_manifest(manifest)));
    // J1: a later manifest never asks for a file that an earlier one has freed.
    MORTAR_ASSERT(manifest.first_file >= saved_first_file_);
    saved_first_file_ = manifest.first_file;
    saved_last_file_ = manifest.last_file;
    // Logs may have been added or forgotten meanwhile. Both lists are ascending.
    auto saved = manifest.logs.begin();
    for (auto& [log, entry] : entries_) {
        while (saved != manifest.logs.end() && saved->first < log)
            ++saved;
        const bool is_listed = saved != manifest.logs.end() && saved->first == log;
        entry.saved = is_listed ? saved->second : LogProgress{};
    }
    return {};
}

}  // namespace mortar
