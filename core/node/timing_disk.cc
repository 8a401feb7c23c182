#include "core/node/timing_disk.h"

#include <utility>

#include "core/env/fiber.h"

namespace mortar {

class TimingDisk::Call {
  public:
    Call(TimingDisk& disk, const Fiber& fiber)
        : disk_(disk), fiber_(fiber), began_at_(disk.clock_.now()), older_(disk.newest_) {
        (older_ == nullptr ? disk_.oldest_ : older_->newer_) = this;
        disk_.newest_ = this;
    }
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() {
        (older_ == nullptr ? disk_.oldest_ : older_->newer_) = newer_;
        (newer_ == nullptr ? disk_.newest_ : newer_->older_) = older_;
    }

    MonoTime began_at() const { return began_at_; }
    bool waits_for_disk() const { return !fiber_.is_runnable(); }
    const Call* newer() const { return newer_; }

  private:
    TimingDisk& disk_;
    const Fiber& fiber_;
    MonoTime began_at_;
    Call* older_;
    Call* newer_ = nullptr;
};

class TimingDisk::TimedFile final : public File {
  public:
    TimedFile(TimingDisk& disk, std::unique_ptr<File> file) : disk_(disk), file_(std::move(file)) {}

    Result<std::size_t> read_at(Fiber& fiber, std::uint64_t file_offset,
                                MutableByteSpan into) override {
        const Call call(disk_, fiber);
        return file_->read_at(fiber, file_offset, into);
    }
    Result<void> write_at(Fiber& fiber, std::uint64_t file_offset,
                          std::span<const ByteSpan> parts) override {
        const Call call(disk_, fiber);
        return file_->write_at(fiber, file_offset, parts);
    }
    Result<void> sync_data(Fiber& fiber) override {
        const Call call(disk_, fiber);
        return file_->sync_data(fiber);
    }
    Result<void> write_and_sync(Fiber& fiber, std::uint64_t file_offset,
                                std::span<const ByteSpan> parts) override {
        const Call call(disk_, fiber);
        return file_->write_and_sync(fiber, file_offset, parts);
    }
    void allow_direct_writes() override { file_->allow_direct_writes(); }
    Result<void> write_back(Fiber& fiber) override {
        const Call call(disk_, fiber);
        return file_->write_back(fiber);
    }
    Result<bool> verify_durable(Fiber& fiber, std::uint64_t file_offset) override {
        const Call call(disk_, fiber);
        return file_->verify_durable(fiber, file_offset);
    }
    Result<void> truncate(Fiber& fiber, std::uint64_t size_bytes) override {
        const Call call(disk_, fiber);
        return file_->truncate(fiber, size_bytes);
    }
    Result<std::uint64_t> size(Fiber& fiber) override {
        const Call call(disk_, fiber);
        return file_->size(fiber);
    }

  private:
    TimingDisk& disk_;
    std::unique_ptr<File> file_;
};

Duration TimingDisk::longest_wait() const {
    for (const Call* call = oldest_; call != nullptr; call = call->newer()) {
        if (call->waits_for_disk()) return clock_.now() - call->began_at();
    }
    return {};
}

Result<std::unique_ptr<File>> TimingDisk::open(Fiber& fiber, const std::string& path,
                                               OpenMode mode) {
    const Call call(*this, fiber);
    std::unique_ptr<File> file = MORTAR_TRY(disk_.open(fiber, path, mode));
    file = std::make_unique<TimedFile>(*this, std::move(file));
    // NOLINTNEXTLINE(clang-analyzer-core.StackAddressEscape): ~Call takes the call off the list.
    return file;
}

Result<void> TimingDisk::rename(Fiber& fiber, const std::string& from, const std::string& to) {
    const Call call(*this, fiber);
    return disk_.rename(fiber, from, to);
}

Result<void> TimingDisk::remove(Fiber& fiber, const std::string& path) {
    const Call call(*this, fiber);
    return disk_.remove(fiber, path);
}

Result<std::vector<DirEntry>> TimingDisk::list(Fiber& fiber, const std::string& folder) {
    const Call call(*this, fiber);
    return disk_.list(fiber, folder);
}

Result<void> TimingDisk::make_folders(Fiber& fiber, const std::string& folder) {
    const Call call(*this, fiber);
    return disk_.make_folders(fiber, folder);
}

Result<void> TimingDisk::sync_folder(Fiber& fiber, const std::string& folder) {
    const Call call(*this, fiber);
    return disk_.sync_folder(fiber, folder);
}

Result<DiskSpace> TimingDisk::space(Fiber& fiber) {
    const Call call(*this, fiber);
    return disk_.space(fiber);
}

Result<std::unique_ptr<DiskLock>> TimingDisk::lock(Fiber& fiber, const std::string& path) {
    const Call call(*this, fiber);
    return disk_.lock(fiber, path);
}

}  // namespace mortar
