#include "core/node/reserving_disk.h"

#include <algorithm>
#include <utility>

#include "core/log/block_layout.h"
#include "core/log/whole_file.h"
#include "core/replica/replicated_log.h"

namespace mortar {

enum class LogFileKind : std::uint8_t { OTHER, JOURNAL, LEDGER, MESSAGES };

namespace {

// The more a write helps to free the disk, the less it must leave.
constexpr std::uint64_t KEPT_FROM_MESSAGES_BYTES = 3u << 20;
// Recovery may need a new segment before a log can be trimmed, and a full node's rounds hold acknowledgements or carried records.
constexpr std::uint64_t KEPT_FROM_UPKEEP_BYTES = 2u << 20;
// To free its files, the journal starts a new one and writes the ledger back.
constexpr std::uint64_t KEPT_FROM_CLEANING_BYTES = 1536u << 10;
// The first writes of a process to the journal and the ledger are never refused, because it cannot serve without them.
constexpr std::uint64_t START_WRITES_BYTES = 128u << 10;

LogFileKind log_file_kind(std::string_view path) {
    if (path.ends_with(TMP_SUFFIX)) path.remove_suffix(TMP_SUFFIX.size());
    if (path.ends_with(".jnl")) return LogFileKind::JOURNAL;
    if (!path.ends_with(".seg")) return LogFileKind::OTHER;
    return path.starts_with("topics/" + std::to_string(LEDGER_TOPIC.value) + "/")
               ? LogFileKind::LEDGER
               : LogFileKind::MESSAGES;
}

std::uint64_t bytes_kept_from(LogFileKind kind, std::uint64_t file_offset) {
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
    Result<void> write_back(Fiber& fiber) override { return file_->write_back(fiber); }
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
        if (kind_ != LogFileKind::MESSAGES && start_bytes <= START_WRITES_BYTES) {
            disk_.start_bytes_ = start_bytes;
        } else {
            MORTAR_TRY(disk_.check_room(fiber, bytes + bytes_kept_from(kind_, file_offset)));
        }
        disk_.begun_bytes_ += bytes;
        Result<void> written = (*file_.*call)(fiber, file_offset, parts);
        disk_.ended_bytes_ += bytes;
        return written;
    }

    ReservingDisk& disk_;
    std::unique_ptr<File> file_;
    LogFileKind kind_;
};

// A running node releases half of its reserve file.
ReservingDisk::ReservingDisk(Disk& disk, std::uint64_t reserve_bytes)
    : disk_(disk), is_enabled_(reserve_bytes / 2 > KEPT_FROM_MESSAGES_BYTES) {}

Result<std::unique_ptr<File>> ReservingDisk::open(Fiber& fiber, const std::string& path,
                                                  OpenMode mode) {
    std::unique_ptr<File> file = MORTAR_TRY(disk_.open(fiber, path, mode));
    if (is_enabled_ && mode != OpenMode::READ && log_file_kind(path) != LogFileKind::OTHER)
        file = std::make_unique<LogFile>(*this, std::move(file), path);
    return file;
}

Result<DiskSpace> ReservingDisk::space(Fiber& fiber) {
    // Only these writes are certainly part of the sample.
    const std::uint64_t ended_bytes = ended_bytes_;
    const DiskSpace space = MORTAR_TRY(disk_.space(fiber));
    full_at_bytes_ = ended_bytes + std::min(space.free_bytes, UINT64_MAX - ended_bytes);
    return space;
}

Result<void> ReservingDisk::check_room(Fiber& fiber, std::uint64_t bytes) {
    const auto fits = [&] { return begun_bytes_ + bytes <= full_at_bytes_; };
    // If the disk cannot tell, the write will.
    if (!fits() && space(fiber).ok() && !fits()) {
        return make_error(ErrorCode::NO_SPACE,
                          "the disk is full, and its last space is kept for deleting topics");
    }
    return {};
}

}  // namespace mortar
