#include "core/node/reserving_disk.h"

#include <algorithm>
#include <utility>

#include "core/log/block_layout.h"
#include "core/log/kept_space.h"
#include "core/log/whole_file.h"
#include "core/replica/replicated_log.h"

namespace mortar {

enum class LogFileKind : std::uint8_t { OTHER, JOURNAL, LEDGER, MESSAGES, WINDOWS };

namespace {

static_assert(KEPT_SPACE_LEDGER_TOPIC == LEDGER_TOPIC);

// The first writes of a process to the journal and the ledger are never refused, because it cannot serve without them.
constexpr std::uint64_t START_WRITES_BYTES = 128u << 10;

bool is_of_ledger(std::string_view path) {
    return path.starts_with("topics/" + std::to_string(LEDGER_TOPIC.value) + "/");
}

LogFileKind log_file_kind(std::string_view path) {
    if (path.ends_with(TMP_SUFFIX)) path.remove_suffix(TMP_SUFFIX.size());
    if (path.ends_with(".jnl")) return LogFileKind::JOURNAL;
    if (path.ends_with(".mqs") || path.ends_with(".mqp")) return LogFileKind::WINDOWS;
    if (!path.ends_with(".seg")) return LogFileKind::OTHER;
    return is_of_ledger(path) ? LogFileKind::LEDGER : LogFileKind::MESSAGES;
}

std::uint64_t bytes_kept_from(LogFileKind kind, std::uint64_t file_offset) {
    if (kind == LogFileKind::WINDOWS) return KEPT_FROM_WINDOWS_BYTES;
    if (kind == LogFileKind::MESSAGES)
        return file_offset == 0 ? KEPT_FROM_UPKEEP_BYTES : KEPT_FROM_MESSAGES_BYTES;
    if (kind == LogFileKind::LEDGER || file_offset == 0) return KEPT_FROM_CLEANING_BYTES;
    return KEPT_FROM_UPKEEP_BYTES;
}

}  // namespace

class ReservingDisk::LogFile final : public File {
  public:
    LogFile(ReservingDisk& disk, std::unique_ptr<File> file, const std::string& path)
        : disk_(disk), file_(std::move(file)), kind_(log_file_kind(path)) {}

    Result<void> write_at(Fiber& fiber, std::uint64_t file_offset,
                          std::span<const ByteSpan> parts) override {
        return write(fiber, &File::write_at, file_offset, parts);
    }
    Result<void> write_and_sync(Fiber& fiber, std::uint64_t file_offset,
                                std::span<const ByteSpan> parts) override {
        return write(fiber, &File::write_and_sync, file_offset, parts);
    }
    Result<std::size_t> read_at(Fiber& fiber, std::uint64_t file_offset,
                                MutableByteSpan into) override {
        return file_->read_at(fiber, file_offset, into);
    }
    Result<void> sync_data(Fiber& fiber) override { return file_->sync_data(fiber); }
    void allow_direct_writes() override { file_->allow_direct_writes(); }
    Result<void> write_back(Fiber& fiber) override { return file_->write_back(fiber); }
    Result<bool> verify_durable(Fiber& fiber, std::uint64_t file_offset) override {
        return file_->verify_durable(fiber, file_offset);
    }
    Result<void> truncate(Fiber& fiber, std::uint64_t size_bytes) override {
        return file_->truncate(fiber, size_bytes);
    }
    Result<std::uint64_t> size(Fiber& fiber) override { return file_->size(fiber); }

  private:
    Result<void> write(Fiber& fiber, decltype(&File::write_at) call, std::uint64_t file_offset,
                       std::span<const ByteSpan> parts) {
        std::uint64_t bytes = 0;
        for (const ByteSpan part : parts)
            bytes += part.size();
        bytes = block_ceil(bytes);
        // The first journal file repeats the last round, whatever its size.
        const std::uint64_t start_bytes =
            disk_.start_bytes_ == 0 ? BLOCK_BYTES : disk_.start_bytes_ + bytes;
        const bool is_for_start = kind_ == LogFileKind::JOURNAL || kind_ == LogFileKind::LEDGER;
        if (is_for_start && start_bytes <= START_WRITES_BYTES) {
            disk_.start_bytes_ = start_bytes;
        } else {
            MORTAR_TRY(disk_.check_room(fiber, bytes + bytes_kept_from(kind_, file_offset)));
        }
        disk_.bytes_.begun += bytes;
        Result<void> written = (*file_.*call)(fiber, file_offset, parts);
        disk_.bytes_.ended += bytes;
        return written;
    }

    ReservingDisk& disk_;
    std::unique_ptr<File> file_;
    LogFileKind kind_;
};

// A running node releases half of its reserve file.
ReservingDisk::ReservingDisk(Disk& disk, std::uint64_t reserve_bytes)
    : ForwardingDisk(disk), is_enabled_(reserve_bytes / 2 > KEPT_FROM_MESSAGES_BYTES) {}

Result<std::unique_ptr<File>> ReservingDisk::open(Fiber& fiber, const std::string& path,
                                                  OpenMode mode) {
    const std::uint64_t inodes =
        is_enabled_ && mode == OpenMode::CREATE && path.starts_with("topics/") ? 1 : 0;
    if (inodes > 0) MORTAR_TRY(check_inodes(fiber, path));
    inodes_.begun += inodes;
    Result<std::unique_ptr<File>> opened = wrapped().open(fiber, path, mode);
    inodes_.ended += inodes;
    std::unique_ptr<File> file = MORTAR_TRY(std::move(opened));
    if (is_enabled_ && mode != OpenMode::READ && log_file_kind(path) != LogFileKind::OTHER)
        file = std::make_unique<LogFile>(*this, std::move(file), path);
    return file;
}

Result<void> ReservingDisk::make_folders(Fiber& fiber, const std::string& folder) {
    if (!is_enabled_ || !folder.starts_with("topics/") || is_of_ledger(folder))
        return wrapped().make_folders(fiber, folder);
    Result<void> room = check_room(fiber, BLOCK_BYTES + KEPT_FROM_DIRECTORIES_BYTES);
    if (room.ok()) room = check_inodes(fiber, folder);
    if (!room.ok()) return wrapped().list(fiber, folder).ok() ? Result<void>() : room;
    bytes_.begun += BLOCK_BYTES;
    ++inodes_.begun;
    Result<void> made = wrapped().make_folders(fiber, folder);
    bytes_.ended += BLOCK_BYTES;
    ++inodes_.ended;
    return made;
}

Result<DiskSpace> ReservingDisk::space(Fiber& fiber) {
    // Only these are certainly part of the sample.
    const std::uint64_t ended_bytes = bytes_.ended;
    const std::uint64_t ended_inodes = inodes_.ended;
    const DiskSpace space = MORTAR_TRY(wrapped().space(fiber));
    bytes_.full_at = ended_bytes + std::min(space.free_bytes, UINT64_MAX - ended_bytes);
    inodes_.full_at = ended_inodes + std::min(space.free_inodes, UINT64_MAX - ended_inodes);
    return space;
}

bool ReservingDisk::has_room(Fiber& fiber, const Usage& usage, std::uint64_t amount) {
    const auto fits = [&] { return usage.begun + amount <= usage.full_at; };
    // If the disk cannot tell, the write will.
    return fits() || !space(fiber).ok() || fits();
}

Result<void> ReservingDisk::check_room(Fiber& fiber, std::uint64_t bytes) {
    if (has_room(fiber, bytes_, bytes)) return {};
    return make_error(ErrorCode::NO_SPACE,
                      "the disk is full, and its last space is kept for deleting topics");
}

Result<void> ReservingDisk::check_inodes(Fiber& fiber, const std::string& path) {
    const bool is_upkeep =
        is_of_ledger(path) || path.ends_with(".mqs.tmp") || path.ends_with(".mqc.tmp");
    if (has_room(fiber, inodes_, is_upkeep ? KEPT_FROM_UPKEEP_INODES : KEPT_FROM_MESSAGES_INODES))
        return {};
    return make_error(
        ErrorCode::NO_SPACE,
        "the file system is out of inodes, and its last ones are kept for deleting topics");
}

}  // namespace mortar
