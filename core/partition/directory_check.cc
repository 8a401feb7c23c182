#include "core/partition/directory_check.h"

#include <algorithm>
#include <utility>

#include "core/log/whole_file.h"
#include "core/partition/leftovers.h"

namespace mortar {
namespace {

constexpr std::uint64_t CHECKED_MANIFEST_BYTES_MAX = 1u << 30;

}  // namespace

DirectoryCheck::DirectoryCheck(Fiber& fiber, Disk& disk, StorageProgress progress)
    : disk_(disk), progress_(std::move(progress)) {
    const std::string path = join_path(JOURNAL_DIRECTORY, MANIFEST_NAME);
    const Result<ByteVector> file = read_whole_file(fiber, disk, path, CHECKED_MANIFEST_BYTES_MAX);
    Result<Manifest> manifest = file.ok() ? decode_manifest(*file, path) : file.error();
    if (manifest.ok()) manifest_ = std::move(manifest).value();
}

DirectoryCheck::Finding DirectoryCheck::find_missing(Fiber& fiber,
                                                     const std::string& directory) const {
    const Result<std::vector<DirEntry>> entries = disk_.list(fiber, directory);
    if (entries.is(ErrorCode::NOT_FOUND)) return directory + "/ is missing";
    // A volume that was formatted instead of mounted has this one entry.
    const auto is_of_file_system = [](const DirEntry& entry) { return entry.name == "lost+found"; };
    if (entries.ok() && std::ranges::all_of(*entries, is_of_file_system))
        return directory + "/ is empty";
    return std::nullopt;
}

DirectoryCheck::Finding DirectoryCheck::find_old_journal() const {
    if (!manifest_ || manifest_->last_file >= progress_.journal.last_file) return std::nullopt;
    return "journal/ is an old copy: it ends with file " + std::to_string(manifest_->last_file) +
           ", but had reached file " + std::to_string(progress_.journal.last_file);
}

DirectoryCheck::Finding DirectoryCheck::find_old_metadata(const MetadataLog& metadata) const {
    if (metadata.end().last >= progress_.metadata) return std::nullopt;
    return "metadata/ is an old copy: it ends at mutation " +
           std::to_string(metadata.end().last.value) + ", but had reached mutation " +
           std::to_string(progress_.metadata.value);
}

bool DirectoryCheck::lacks_metadata_tail(const MetadataLog& metadata,
                                         LeaderEpoch promised_epoch) const {
    return promised_epoch == progress_.installed_epoch &&
           metadata.end().last < progress_.metadata_synced;
}

std::optional<PartitionKey> DirectoryCheck::log_without_volume(Fiber& fiber,
                                                               const MetadataLog& metadata) const {
    // Without all of the metadata, any log may have been deleted.
    if (!manifest_ || metadata.known_committed() > metadata.end().last) return std::nullopt;
    for (const Manifest* each : {&*manifest_, &progress_.journal}) {
        for (const auto& [log, progress] : each->logs) {
            if (progress.stored.last == Sequence(0) || is_deleted_log(log, metadata.catalog()))
                continue;
            return find_missing(fiber, "topics") ? std::optional(log) : std::nullopt;
        }
    }
    return std::nullopt;
}

std::vector<PartitionKey> DirectoryCheck::shortened_logs(PartitionTable& partitions,
                                                         const JournalTable& table) const {
    std::vector<PartitionKey> logs;
    for (const auto& [log, synced] : progress_.journal.logs) {
        const Partition* partition = partitions.find(log);
        const JournalEntry* entry = table.find(log);
        if (partition == nullptr || entry == nullptr || partition->is_closed() ||
            partition->is_quarantined())
            continue;
        if (entry->progress.cut_id == synced.cut_id && partition->end().last < synced.durable.last)
            logs.push_back(log);
    }
    return logs;
}

}  // namespace mortar
