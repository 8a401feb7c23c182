#include "tools/programs/realsim/broker_disk.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <map>
#include <set>
#include <span>

#include "io-real/os_error.h"

namespace mortar::realsim {
namespace {

class File {
  public:
    File(const std::string& path, int flags) : fd_(::open(path.c_str(), flags | O_CLOEXEC, 0600)) {}
    ~File() {
        if (fd_ >= 0) ::close(fd_);
    }
    File(const File&) = delete;
    File& operator=(const File&) = delete;
    int fd() const { return fd_; }
    struct stat status() const {
        struct stat status {};
        ::fstat(fd_, &status);
        return status;
    }

  private:
    int fd_;
};

std::vector<std::string> names_in(const std::string& folder) {
    std::vector<std::string> names;
    std::error_code failed;
    for (std::filesystem::directory_iterator at(folder, failed), end; !failed && at != end;
         at.increment(failed))
        names.push_back(at->path().filename().string());
    std::sort(names.begin(), names.end());
    return names;
}

std::vector<DirtyRange> copy_ranges(SharedDisk& shared) {
    shared.take_lock();
    std::vector<DirtyRange> ranges(shared.dirty, shared.dirty + shared.dirty_count);
    shared.free_lock();
    return ranges;
}

// A power loss may leave such a file without a name, or with the one before.
std::set<std::string> unsynced_paths(SharedDisk& shared) {
    std::set<std::string> paths;
    shared.take_lock();
    const std::uint32_t count = shared.name_count;
    for (const UnsyncedName& name : std::span(shared.names, count))
        paths.insert(name.path);
    shared.free_lock();
    return paths;
}

}  // namespace

std::string preload_library() {
    std::error_code ignored;
    const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe", ignored);
    return (self.parent_path() / "realsim_preload.so").string();
}

Result<std::unique_ptr<BrokerDisk>> BrokerDisk::create(std::string data_dir,
                                                       std::string shared_path) {
    const File file(shared_path, O_RDWR | O_CREAT | O_TRUNC);
    if (file.fd() < 0 || ::ftruncate(file.fd(), sizeof(SharedDisk)) != 0)
        return make_error(ErrorCode::IO_ERROR, shared_path + ": " + os_reason(errno));
    void* mapped =
        ::mmap(nullptr, sizeof(SharedDisk), PROT_READ | PROT_WRITE, MAP_SHARED, file.fd(), 0);
    if (mapped == MAP_FAILED)
        return make_error(ErrorCode::IO_ERROR, shared_path + ": " + os_reason(errno));
    auto* shared = static_cast<SharedDisk*>(mapped);
    shared->make_lock();
    shared->room_bytes = ROOM_WITHOUT_END;
    return std::unique_ptr<BrokerDisk>(
        new BrokerDisk(std::move(data_dir), std::move(shared_path), shared));
}

BrokerDisk::~BrokerDisk() {
    ::munmap(shared_, sizeof(SharedDisk));
}

std::vector<std::string> BrokerDisk::wrapper() const {
    return {"/usr/bin/env", "LD_PRELOAD=" + preload_library(),
            std::string(SHARED_DISK_VARIABLE) + "=" + shared_path_};
}

Result<void> BrokerDisk::check_watch() const {
    if (shared_->is_loaded == 0)
        return make_error(ErrorCode::NOT_FOUND, "it runs without " + preload_library());
    if (shared_->has_overflown != 0) {
        return make_error(ErrorCode::LIMIT_REACHED,
                          "more writes and names without a sync than SharedDisk has room for");
    }
    return {};
}

void BrokerDisk::set_faults(const sim::DiskFaults& faults, MonoTime now) {
    const auto narrow = [](auto value) { return static_cast<std::uint32_t>(value); };
    shared_->write_error_per_mille = narrow(faults.write_error_per_mille);
    shared_->sync_error_per_mille = narrow(faults.sync_error_per_mille);
    shared_->slow_factor = narrow(faults.slow_factor);
    shared_->delay_us_max = narrow(faults.delay_max.to_us());
    shared_->is_stalled = now < faults.stalled_until ? 1 : 0;
    if (faults.capacity_bytes == capacity_bytes_) return;
    capacity_bytes_ = faults.capacity_bytes;
    const bool is_full = capacity_bytes_ != sim::DiskFaults{}.capacity_bytes;
    // The simulated disk is empty: its capacity is what there is room for.
    shared_->room_bytes = is_full ? static_cast<std::int64_t>(capacity_bytes_) : ROOM_WITHOUT_END;
}

std::vector<std::byte> BrokerDisk::read(const std::string& path, std::uint64_t offset,
                                        std::uint64_t count, bool only_durable) const {
    const File file(data_dir_ + "/" + path, O_RDONLY);
    if (file.fd() < 0) return {};
    count = std::min(count, static_cast<std::uint64_t>(file.status().st_size));
    std::vector<std::byte> bytes(count);
    const ssize_t got = ::pread(file.fd(), bytes.data(), count, static_cast<off_t>(offset));
    bytes.resize(got > 0 ? static_cast<std::size_t>(got) : 0);
    if (!only_durable) return bytes;
    if (unsynced_paths(*shared_).contains(data_dir_ + "/" + path)) return {};
    // Read first: what is written meanwhile is dirty by now, and what was synced meanwhile is what was read.
    const std::uint64_t inode = file.status().st_ino;
    for (const DirtyRange& range : copy_ranges(*shared_)) {
        const std::uint64_t begin = std::max(range.begin, offset);
        const std::uint64_t end = std::min(range.end, offset + bytes.size());
        if (range.inode != inode || begin >= end) continue;
        std::fill_n(bytes.begin() + static_cast<std::ptrdiff_t>(begin - offset), end - begin,
                    std::byte{0});
    }
    return bytes;
}

std::vector<std::string> BrokerDisk::durable_names(const std::string& folder) const {
    const std::string path = data_dir_ + "/" + folder;
    // Listed first: what is made meanwhile is not in the list.
    std::vector<std::string> names = names_in(path);
    const std::set<std::string> unsynced = unsynced_paths(*shared_);
    std::erase_if(names,
                  [&](const std::string& name) { return unsynced.contains(path + "/" + name); });
    return names;
}

sim::Image BrokerDisk::durable_image() const {
    return {[this](const std::string& folder) { return durable_names(folder); },
            [this](const std::string& path, std::uint64_t offset, std::uint64_t count) {
                return read(path, offset, count, true);
            },
            nullptr, durable_journal_};
}

sim::Image BrokerDisk::cached_image() const {
    return {[this](const std::string& folder) { return names_in(data_dir_ + "/" + folder); },
            [this](const std::string& path, std::uint64_t offset, std::uint64_t count) {
                return read(path, offset, count, false);
            }};
}

std::vector<std::pair<std::string, bool>> BrokerDisk::take_changed_logs() {
    std::vector<std::pair<std::string, bool>> logs;
    if (shared_->changed_count == 0) return logs;
    shared_->take_lock();
    for (const ChangedLog& log : std::span(shared_->changed, shared_->changed_count))
        logs.emplace_back(std::string(log.path).substr(data_dir_.size() + 1), log.is_cut != 0);
    shared_->changed_count = 0;
    shared_->free_lock();
    return logs;
}

void BrokerDisk::pause(pid_t broker) {
    if (broker <= 0) return;
    shared_->take_lock();
    ::kill(broker, SIGSTOP);
    // Its threads run on until each has seen the signal. Or it has just ended.
    siginfo_t ignored{};
    constexpr int UNTIL = WSTOPPED | WEXITED | WNOWAIT;
    while (::waitid(P_PID, static_cast<id_t>(broker), &ignored, UNTIL) != 0 && errno == EINTR) {
    }
    shared_->free_lock();
}

void BrokerDisk::wipe() {
    std::error_code ignored;
    std::filesystem::remove_all(data_dir_, ignored);
    shared_->dirty_count = 0;
    shared_->name_count = 0;
}

BrokerDisk::Lost BrokerDisk::lose_unsynced() {
    Lost result;
    std::map<std::uint64_t, std::vector<DirtyRange>> lost;
    for (const DirtyRange& range : copy_ranges(*shared_))
        lost[range.inode].push_back(range);
    shared_->dirty_count = 0;
    std::error_code failed;
    for (std::filesystem::recursive_directory_iterator at(data_dir_, failed), end;
         !failed && at != end; at.increment(failed)) {
        std::error_code gone;
        if (!at->is_regular_file(gone)) continue;
        const File file(at->path().string(), O_RDWR);
        const struct stat status = file.status();
        const auto found = lost.find(status.st_ino);
        if (found == lost.end()) continue;
        for (const DirtyRange& range : found->second) {
            const std::uint64_t stop =
                std::min(range.end, static_cast<std::uint64_t>(status.st_size));
            if (range.begin >= stop) continue;
            const std::vector<std::byte> zeros(stop - range.begin);
            const ssize_t written =
                ::pwrite(file.fd(), zeros.data(), zeros.size(), static_cast<off_t>(range.begin));
            result.bytes += written > 0 ? static_cast<std::uint64_t>(written) : 0;
        }
    }
    // Latest first: a file may have been made and then renamed.
    for (; shared_->name_count > 0; --shared_->name_count) {
        const UnsyncedName& name = shared_->names[shared_->name_count - 1];
        const bool is_undone = name.old_path[0] == '\0'
                                   ? std::remove(name.path) == 0
                                   : std::rename(name.path, name.old_path) == 0;
        if (is_undone) ++result.names;
    }
    return result;
}

}  // namespace mortar::realsim
