#include "io-real/device_check.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>
#include <unistd.h>
#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>

#include "io-real/direct_writer.h"

namespace mortar {
namespace {

struct alignas(DirectWriter::ALIGNMENT_BYTES) ComparedChunk {
    std::array<std::byte, 256u << 10> bytes;
};

bool is_in_memory(int fd) {
    struct statfs status {};
    return ::fstatfs(fd, &status) == 0 && status.f_type == TMPFS_MAGIC;
}

// The number of bytes read, or -1.
ssize_t read_chunk(int fd, int status_flags, off_t file_offset, ComparedChunk& into) {
    if (::fcntl(fd, F_SETFL, status_flags) != 0) return -1;
    const ssize_t count = ::pread(fd, into.bytes.data(), into.bytes.size(), file_offset);
    return ::fcntl(fd, F_SETFL, 0) == 0 ? count : -1;
}

}  // namespace

bool device_matches_cache(int fd, std::uint64_t file_offset) {
    // The cache is all that such a file system has.
    if (is_in_memory(fd)) return true;
    const off_t end = ::lseek(fd, 0, SEEK_END);
    const auto cached = std::make_unique<ComparedChunk>();
    const auto stored = std::make_unique<ComparedChunk>();
    auto at = static_cast<off_t>(file_offset - file_offset % DirectWriter::ALIGNMENT_BYTES);
    while (at < end) {
        const ssize_t count = read_chunk(fd, 0, at, *cached);
        if (count <= 0 || read_chunk(fd, O_DIRECT, at, *stored) != count) return false;
        if (!std::equal(cached->bytes.begin(), cached->bytes.begin() + count,
                        stored->bytes.begin()))
            return false;
        at += count;
    }
    return end >= 0;
}

}  // namespace mortar
