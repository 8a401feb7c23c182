// file_identity: tells a file from another one that later has the same path.
// Suspends: nothing; identity_of makes system calls.
#pragma once

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <cstdint>
#include <optional>

namespace mortar {

// File systems give the inode number of a removed file to the next new one. The generation and the birth time differ then;
// each is 0 where the file system does not report it.
struct FileIdentity {
    std::uint32_t device_major = 0;
    std::uint32_t device_minor = 0;
    std::uint64_t inode = 0;
    long generation = 0;
    std::int64_t birth_seconds = 0;
    std::uint32_t birth_ns = 0;

    bool operator==(const FileIdentity&) const = default;
};

// Nothing on failure, with errno set.
inline std::optional<FileIdentity> identity_of(int fd) {
    struct statx status {};
    if (::statx(fd, "", AT_EMPTY_PATH, STATX_TYPE | STATX_INO | STATX_BTIME, &status) != 0)
        return std::nullopt;
    FileIdentity identity{status.stx_dev_major, status.stx_dev_minor, status.stx_ino};
    if ((status.stx_mask & STATX_BTIME) != 0) {
        identity.birth_seconds = status.stx_btime.tv_sec;
        identity.birth_ns = status.stx_btime.tv_nsec;
    }
    if (!S_ISREG(status.stx_mode) || ::ioctl(fd, FS_IOC_GETVERSION, &identity.generation) != 0)
        identity.generation = 0;
    return identity;
}

}  // namespace mortar
