// preload: what stands between a broker under realsim and its disk (LD_PRELOAD): writes and syncs fail, wait or find no room
// as SharedDisk says, and it is kept which bytes no sync covers. Without the variable it does nothing.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <string>

#include "tools/programs/realsim/shared_disk.h"

namespace {

using mortar::realsim::ChangedLog;
using mortar::realsim::DirtyRange;
using mortar::realsim::SharedDisk;
using mortar::realsim::UnsyncedName;

constexpr std::int64_t DIRECT_BLOCK_BYTES = 4096;
constexpr std::uint32_t MILLE = 1000;
constexpr useconds_t STALL_POLL_US = 1000;

SharedDisk* g_disk = nullptr;

template <class Function>
Function next_of(const char* name) {
    return reinterpret_cast<Function>(::dlsym(RTLD_NEXT, name));
}

[[gnu::constructor]] void begin() {
    const char* path = std::getenv(mortar::realsim::SHARED_DISK_VARIABLE);
    if (path == nullptr) return;
    const auto open_file = next_of<int (*)(const char*, int, ...)>("open");
    const int fd = open_file(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) return;
    void* mapped = ::mmap(nullptr, sizeof(SharedDisk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ::close(fd);
    if (mapped == MAP_FAILED) return;
    g_disk = static_cast<SharedDisk*>(mapped);
    g_disk->is_loaded = 1;
}

std::int64_t now_us() {
    timespec now{};
    ::clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1'000'000 + now.tv_nsec / 1000;
}

std::uint32_t draw_below(std::uint32_t bound) {
    thread_local std::uint64_t state = static_cast<std::uint64_t>(now_us()) * 2 + 1;
    state ^= state << 13;
    state ^= state >> 7;
    state ^= state << 17;
    return static_cast<std::uint32_t>(state >> 32) % bound;
}

std::uint64_t inode_of(int fd) {
    struct stat status {};
    return ::fstat(fd, &status) == 0 && S_ISREG(status.st_mode) ? status.st_ino : 0;
}

// Calls change(range) for each range of the file; those that are empty afterwards go.
template <class Change>
void change_ranges(std::uint64_t inode, Change change) {
    g_disk->take_lock();
    std::uint32_t kept = 0;
    for (std::uint32_t i = 0; i < g_disk->dirty_count; ++i) {
        DirtyRange range = g_disk->dirty[i];
        if (range.inode == inode) change(range);
        if (range.begin < range.end) g_disk->dirty[kept++] = range;
    }
    g_disk->dirty_count = kept;
    g_disk->free_lock();
}

// path is there since this moment. What it replaced cannot come back, so such a rename counts as durable.
void note_name(const char* path, const char* old_path) {
    const char* slash = std::strrchr(path, '/');
    const std::size_t length = std::max(std::strlen(path), std::strlen(old_path));
    if (path[0] != '/' || length >= mortar::realsim::PATH_BYTES_MAX) return;
    UnsyncedName name{};
    std::strcpy(name.path, path);
    std::strcpy(name.old_path, old_path);
    const std::string folder(path, slash);
    struct stat status {};
    if (::stat(folder.c_str(), &status) != 0) return;
    name.folder_inode = status.st_ino;
    g_disk->take_lock();
    name.made_at = ++g_disk->clock;
    if (g_disk->name_count == mortar::realsim::UNSYNCED_NAMES_MAX) {
        g_disk->has_overflown = 1;
    } else {
        g_disk->names[g_disk->name_count] = name;
        ++g_disk->name_count;
    }
    g_disk->free_lock();
}

void on_folder_synced(std::uint64_t inode, std::uint64_t begin) {
    g_disk->take_lock();
    UnsyncedName* const end = std::remove_if(
        g_disk->names, g_disk->names + g_disk->name_count, [&](const UnsyncedName& name) {
            return name.folder_inode == inode && name.made_at <= begin;
        });
    g_disk->name_count = static_cast<std::uint32_t>(end - g_disk->names);
    g_disk->free_lock();
}

void note_write(int fd, std::uint64_t begin, std::uint64_t bytes) {
    const std::uint64_t inode = inode_of(fd);
    if (inode == 0) return;
    g_disk->take_lock();
    if (g_disk->dirty_count == mortar::realsim::DIRTY_RANGES_MAX) {
        g_disk->has_overflown = 1;
    } else {
        g_disk->dirty[g_disk->dirty_count] = {inode, begin, begin + bytes, ++g_disk->clock};
        ++g_disk->dirty_count;
    }
    g_disk->free_lock();
}

void note_change(int fd, bool is_cut) {
    ChangedLog log{};
    const std::string link = "/proc/self/fd/" + std::to_string(fd);
    const ssize_t length = ::readlink(link.c_str(), log.path, sizeof(log.path) - 1);
    if (length <= 0 ||
        (std::strstr(log.path, "/topics/") == nullptr && std::strstr(log.path, ".jnl") == nullptr))
        return;
    g_disk->take_lock();
    ChangedLog* const end = g_disk->changed + g_disk->changed_count;
    ChangedLog* const found = std::find_if(g_disk->changed, end, [&log](const ChangedLog& each) {
        return std::strcmp(each.path, log.path) == 0;
    });
    if (found == g_disk->changed + mortar::realsim::CHANGED_LOGS_MAX) {
        g_disk->has_overflown = 1;
    } else {
        if (found == end) {
            *found = log;
            ++g_disk->changed_count;
        }
        if (is_cut) found->is_cut = 1;
    }
    g_disk->free_lock();
}

// A busy device has a queue, one that hangs keeps everybody waiting.
void wait_for_device() {
    if (const std::uint32_t delay_us_max = g_disk->delay_us_max; delay_us_max > 0)
        ::usleep(draw_below(delay_us_max));
    while (g_disk->is_stalled != 0)
        ::usleep(STALL_POLL_US);
}
// An aged one takes a multiple of its time.
void take_longer(std::int64_t since_us) {
    const std::int64_t factor = std::max<std::uint32_t>(1, g_disk->slow_factor);
    ::usleep(static_cast<useconds_t>((now_us() - since_us) * (factor - 1)));
}

int sync_with(int (*real)(int), int fd) {
    if (g_disk == nullptr) return real(fd);
    wait_for_device();
    if (draw_below(MILLE) < g_disk->sync_error_per_mille) {
        errno = EIO;
        return -1;
    }
    if (g_disk->ignores_syncs != 0) return 0;
    g_disk->take_lock();
    const std::uint64_t begin = g_disk->clock;
    g_disk->free_lock();
    const std::int64_t begin_us = now_us();
    const int result = real(fd);
    const int reason = errno;
    take_longer(begin_us);
    if (result == 0) {
        struct stat status {};
        ::fstat(fd, &status);
        if (S_ISDIR(status.st_mode)) on_folder_synced(status.st_ino, begin);
        change_ranges(status.st_ino, [begin](DirtyRange& range) {
            if (range.written_at <= begin) range.end = range.begin;
        });
        if (S_ISREG(status.st_mode)) note_change(fd, false);
    }
    errno = reason;
    return result;
}

ssize_t write_with(ssize_t (*real)(int, const iovec*, int, off_t), int fd, const iovec* parts,
                   int count, off_t offset) {
    if (g_disk == nullptr) return real(fd, parts, count, offset);
    std::int64_t bytes = 0;
    for (int i = 0; i < count; ++i)
        bytes += static_cast<std::int64_t>(parts[i].iov_len);
    if (draw_below(MILLE) < g_disk->write_error_per_mille) {
        errno = EIO;
        return -1;
    }
    if (g_disk->room_bytes != mortar::realsim::ROOM_WITHOUT_END) {
        const std::int64_t room = g_disk->room_bytes.fetch_sub(bytes);
        if (room < bytes) {
            // What fits is written; the next call finds nothing free.
            g_disk->room_bytes = 0;
            std::int64_t fitting_bytes =
                std::min(room, static_cast<std::int64_t>(parts[0].iov_len));
            if ((::fcntl(fd, F_GETFL) & O_DIRECT) != 0)
                fitting_bytes -= fitting_bytes % DIRECT_BLOCK_BYTES;
            if (fitting_bytes <= 0) {
                errno = ENOSPC;
                return -1;
            }
            const iovec fitting{parts[0].iov_base, static_cast<std::size_t>(fitting_bytes)};
            note_write(fd, static_cast<std::uint64_t>(offset), fitting.iov_len);
            return real(fd, &fitting, 1, offset);
        }
    }
    note_write(fd, static_cast<std::uint64_t>(offset), static_cast<std::uint64_t>(bytes));
    return real(fd, parts, count, offset);
}

int truncate_with(int (*real)(int, off_t), int fd, off_t size) {
    struct stat before {};
    const bool extends = ::fstat(fd, &before) == 0 && size > before.st_size;
    const int result = real(fd, size);
    if (g_disk == nullptr || result != 0 || extends) return result;
    change_ranges(inode_of(fd), [size](DirtyRange& range) {
        range.end = std::min(range.end, static_cast<std::uint64_t>(size));
    });
    note_change(fd, true);
    return result;
}

int open_with(const char* name, const char* path, int flags, mode_t mode) {
    const auto real = next_of<int (*)(const char*, int, ...)>(name);
    if (g_disk == nullptr || (flags & O_CREAT) == 0) return real(path, flags, mode);
    const bool is_new = ::access(path, F_OK) != 0;
    const int fd = real(path, flags, mode);
    if (fd < 0) return fd;
    if (is_new) note_name(path, "");
    struct stat status {};
    // A new file may have the number of one that is gone.
    if (::fstat(fd, &status) == 0 && status.st_size == 0)
        change_ranges(status.st_ino, [](DirtyRange& range) { range.end = range.begin; });
    return fd;
}

mode_t mode_of(int flags, std::va_list arguments) {
    return (flags & O_CREAT) != 0 ? static_cast<mode_t>(va_arg(arguments, int)) : 0;
}

}  // namespace

extern "C" {

int open(const char* path, int flags, ...) {
    std::va_list arguments;
    va_start(arguments, flags);
    const mode_t mode = mode_of(flags, arguments);
    va_end(arguments);
    return open_with("open", path, flags, mode);
}
int open64(const char* path, int flags, ...) {
    std::va_list arguments;
    va_start(arguments, flags);
    const mode_t mode = mode_of(flags, arguments);
    va_end(arguments);
    return open_with("open64", path, flags, mode);
}
int rename(const char* from, const char* to) noexcept {
    static const auto REAL = next_of<int (*)(const char*, const char*)>("rename");
    const bool replaces = g_disk != nullptr && ::access(to, F_OK) == 0;
    const int result = REAL(from, to);
    if (g_disk != nullptr && result == 0 && !replaces) note_name(to, from);
    return result;
}
ssize_t pwritev(int fd, const iovec* parts, int count, off_t offset) {
    static const auto REAL = next_of<ssize_t (*)(int, const iovec*, int, off_t)>("pwritev");
    return write_with(REAL, fd, parts, count, offset);
}
ssize_t pwritev64(int fd, const iovec* parts, int count, off64_t offset) {
    static const auto REAL = next_of<ssize_t (*)(int, const iovec*, int, off_t)>("pwritev64");
    return write_with(REAL, fd, parts, count, offset);
}
int fdatasync(int fd) {
    static const auto REAL = next_of<int (*)(int)>("fdatasync");
    return sync_with(REAL, fd);
}
int fsync(int fd) {
    static const auto REAL = next_of<int (*)(int)>("fsync");
    return sync_with(REAL, fd);
}
int ftruncate(int fd, off_t size) noexcept {
    static const auto REAL = next_of<int (*)(int, off_t)>("ftruncate");
    return truncate_with(REAL, fd, size);
}
int ftruncate64(int fd, off64_t size) noexcept {
    static const auto REAL = next_of<int (*)(int, off_t)>("ftruncate64");
    return truncate_with(REAL, fd, size);
}
}
