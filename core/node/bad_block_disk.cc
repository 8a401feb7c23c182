#include "core/node/bad_block_disk.h"

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/log/block_layout.h"
#include "core/log/whole_file.h"

namespace mortar {
namespace {

// Longer than the DiskMonitor's interval, and than the pause before a scrub tries again.
constexpr Duration FAILED_READ_MEMORY = milliseconds(3500);
constexpr Duration FAILED_READ_LOG_INTERVAL = seconds(10);
constexpr std::size_t PROBED_FILE_COUNT_MAX = 8;

}  // namespace

class BadBlockDisk::RetryingFile final : public File {
  public:
    RetryingFile(BadBlockDisk& disk, std::unique_ptr<File> file, std::string path)
        : disk_(disk), file_(std::move(file)), path_(std::move(path)) {}

    Result<std::size_t> read_at(Fiber& fiber, std::uint64_t file_offset,
                                MutableByteSpan into) override {
        Result<std::size_t> read = file_->read_at(fiber, file_offset, into);
        // A repair meets the same block many times, and does not wait for it again.
        for (int retry = 0;
             read.is(ErrorCode::IO_ERROR) && retry < READ_RETRY_COUNT && !disk_.has_failed_read();
             ++retry) {
            const MonoTime retry_at = deadline_after(disk_.env_.clock, READ_RETRY_PAUSE);
            if (!disk_.env_.scheduler.sleep_until(fiber, retry_at).ok()) return read;
            read = file_->read_at(fiber, file_offset, into);
        }
        if (!read.is(ErrorCode::IO_ERROR)) return read;
        report(read.error());
        if (!disk_.may_give_up_(path_)) return read;
        if (!is_directory_readable(fiber)) return read;
        return read_around_bad_blocks(fiber, file_offset, into);
    }
    Result<void> write_at(Fiber& fiber, std::uint64_t file_offset,
                          std::span<const ByteSpan> parts) override {
        return file_->write_at(fiber, file_offset, parts);
    }
    Result<void> write_and_sync(Fiber& fiber, std::uint64_t file_offset,
                                std::span<const ByteSpan> parts) override {
        return file_->write_and_sync(fiber, file_offset, parts);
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
    void report(const Error& error) {
        const MonoTime now = disk_.env_.clock.now();
        disk_.failed_until_ = now + FAILED_READ_MEMORY;
        if (now < disk_.quiet_until_) return;
        disk_.quiet_until_ = now + FAILED_READ_LOG_INTERVAL;
        disk_.env_.log.error("disk_read_failed", {{"path", path_}, {"reason", error.to_string()}});
    }

    // If nothing there can be read, the volume has failed, and a repaired file would be no better.
    bool is_directory_readable(Fiber& fiber) {
        const std::size_t slash = path_.rfind('/');
        const std::string directory = path_.substr(0, slash == std::string::npos ? 0 : slash);
        const Result<std::vector<DirEntry>> entries = disk_.list(fiber, directory);
        if (!entries.ok()) return false;
        for (const DirEntry& entry :
             std::span(*entries).last(std::min(entries->size(), PROBED_FILE_COUNT_MAX))) {
            if (entry.is_folder || entry.size_bytes == 0) continue;
            const auto file =
                disk_.wrapped().open(fiber, join_path(directory, entry.name), OpenMode::READ);
            std::byte byte{};
            for (const std::uint64_t at : {std::uint64_t{0}, entry.size_bytes - 1}) {
                if (file.ok() && (*file)->read_at(fiber, at, {&byte, 1}).ok()) return true;
            }
        }
        return false;
    }

    Result<std::size_t> read_around_bad_blocks(Fiber& fiber, std::uint64_t file_offset,
                                               MutableByteSpan into) {
        const std::uint64_t size_bytes = MORTAR_TRY(file_->size(fiber));
        const std::uint64_t end = std::min(size_bytes, file_offset + into.size());
        std::uint64_t at = file_offset;
        while (at < end) {
            const MutableByteSpan block =
                into.subspan(at - file_offset, std::min(block_ceil(at + 1), end) - at);
            const Result<std::size_t> read = file_->read_at(fiber, at, block);
            if (read.is(ErrorCode::IO_ERROR)) {
                std::ranges::fill(block, BAD_BLOCK_FILLER);
            } else if (!read.ok()) {
                return read.error();
            } else if (*read < block.size()) {
                return at - file_offset + *read;
            }
            at += block.size();
        }
        return at - file_offset;
    }

    BadBlockDisk& disk_;
    std::unique_ptr<File> file_;
    std::string path_;
};

BadBlockDisk::BadBlockDisk(Env& env, Disk& disk, MayGiveUp may_give_up)
    : ForwardingDisk(disk), env_(env), may_give_up_(std::move(may_give_up)) {}

Result<std::unique_ptr<File>> BadBlockDisk::open(Fiber& fiber, const std::string& path,
                                                 OpenMode mode) {
    std::unique_ptr<File> file = MORTAR_TRY(wrapped().open(fiber, path, mode));
    file = std::make_unique<RetryingFile>(*this, std::move(file), path);
    return file;
}

}  // namespace mortar
