#include "io-real/disk_space.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <algorithm>
#include <cerrno>
#include <cstdint>

#include "io-real/disk_error.h"

namespace mortar {
namespace {

// The broker's FREE_SPACE_BYTES_MIN. Below it the broker judges by bytes, above it by the share that is free.
constexpr std::uint64_t FEW_FREE_BYTES = 256u << 20;

double free_share(const DiskSpace& space) {
    return static_cast<double>(space.free_bytes) /
           static_cast<double>(std::max<std::uint64_t>(space.total_bytes, 1));
}

Result<DiskSpace> space_at(const std::string& path) {
    struct statvfs status {};
    if (::statvfs(path.c_str(), &status) != 0)
        return disk_error(errno, "cannot read the free space of", path);
    return DiskSpace{status.f_bavail * status.f_frsize, status.f_blocks * status.f_frsize,
                     status.f_files == 0 ? UINT64_MAX : status.f_favail};
}

}  // namespace

DiskSpace closer_to_full(const DiskSpace& one, const DiskSpace& other) {
    if (std::min(one.free_bytes, other.free_bytes) < FEW_FREE_BYTES)
        return one.free_bytes <= other.free_bytes ? one : other;
    return free_share(one) <= free_share(other) ? one : other;
}

Result<DiskSpace> data_directory_space(const std::string& root) {
    const DiskSpace of_root = MORTAR_TRY(space_at(root));
    const std::string topics = root + "/topics";
    struct stat status {};
    if (::lstat(topics.c_str(), &status) != 0 && errno == ENOENT) return of_root;
    const DiskSpace of_topics = MORTAR_TRY(space_at(topics));
    DiskSpace space = closer_to_full(of_root, of_topics);
    space.free_inodes = of_topics.free_inodes;
    return space;
}

}  // namespace mortar
