#include "core/partition/progress_file.h"

#include <algorithm>
#include <utility>

#include "core/log/whole_file.h"

namespace mortar {
namespace {

constexpr const char* INSTALLED_PATH = "journal/installed";
constexpr const char* PROGRESS_PATH = "replica/progress";
constexpr std::uint64_t PROGRESS_FILE_BYTES_MAX = 64u << 10;

ByteVector encode_progress(const StorageProgress& progress) {
    ByteVector body;
    ByteWriter writer(body);
    writer.id(progress.metadata);
    writer.id(progress.metadata_synced);
    writer.id(progress.installed_epoch);
    writer.bytes(encode_manifest(progress.journal));
    return encode_checked_file(PROGRESS_FILE, body);
}

Result<StorageProgress> read_progress(Fiber& fiber, Disk& disk) {
    const ByteVector file =
        MORTAR_TRY(read_whole_file(fiber, disk, PROGRESS_PATH, PROGRESS_FILE_BYTES_MAX));
    ByteReader reader(MORTAR_TRY(decode_checked_file(PROGRESS_FILE, file, PROGRESS_PATH)));
    StorageProgress progress;
    progress.metadata = reader.id<Sequence>();
    progress.metadata_synced = reader.id<Sequence>();
    progress.installed_epoch = reader.id<LeaderEpoch>();
    progress.journal = MORTAR_TRY(decode_manifest(reader.bytes(reader.remaining()), PROGRESS_PATH));
    return progress;
}

}  // namespace

StorageProgress ProgressFile::load(Fiber& fiber) {
    Result<StorageProgress> progress = read_progress(fiber, disk_);
    if (!progress.ok()) return {};
    last_file_ = progress->journal.last_file;
    return std::move(progress).value();
}

LeaderEpoch ProgressFile::load_installed_epoch(Fiber& fiber) {
    const Result<ByteVector> file =
        read_whole_file(fiber, disk_, INSTALLED_PATH, PROGRESS_FILE_BYTES_MAX);
    const Result<ByteSpan> body =
        file.ok() ? decode_checked_file(INSTALLED_FILE, *file, INSTALLED_PATH) : file.error();
    if (body.ok()) saved_epoch_ = ByteReader(*body).id<LeaderEpoch>();
    return saved_epoch_;
}

Result<void> ProgressFile::save(Fiber& fiber, const MetadataLog& metadata, Journal& journal,
                                LeaderEpoch installed_epoch) {
    if (installed_epoch != saved_epoch_) {
        ByteVector body;
        ByteWriter(body).id(installed_epoch);
        MORTAR_TRY(replace_file(fiber, disk_, JOURNAL_DIRECTORY, "installed",
                                encode_checked_file(INSTALLED_FILE, body), Durability::UNSYNCED));
        saved_epoch_ = installed_epoch;
    }
    StorageProgress progress;
    progress.installed_epoch = installed_epoch;
    progress.metadata_synced = metadata.flushed();
    progress.metadata = std::min(metadata.commit_seq(), metadata.flushed());
    progress.journal.last_file = std::max(last_file_, journal.table().saved_last_file());
    for (const auto& [log, entry] : journal.table().entries()) {
        if (entry.progress != entry.saved) progress.journal.logs.emplace_back(log, entry.progress);
        if (progress.journal.logs.size() == PROGRESS_LOG_COUNT_MAX) break;
    }
    ByteVector file = encode_progress(progress);
    if (file == saved_) return {};
    MORTAR_TRY(replace_file(fiber, disk_, "replica", "progress", file, Durability::UNSYNCED));
    saved_ = std::move(file);
    return {};
}

Result<void> ProgressFile::remove(Fiber& fiber) {
    last_file_ = 1;
    saved_.clear();
    const Result<void> removed = disk_.remove(fiber, PROGRESS_PATH);
    if (removed.is(ErrorCode::NOT_FOUND)) return {};
    MORTAR_TRY(removed);
    return disk_.sync_folder(fiber, "replica");
}

}  // namespace mortar
