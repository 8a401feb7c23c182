#include "io-real/direct_writer.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "core/base/assert.h"

namespace mortar {
namespace {

// Null without memory. Only an aligned range can be a huge page.
std::byte* map_aligned(std::size_t bytes) {
    void* const mapped =
        ::mmap(nullptr, 2 * bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED) return nullptr;
    void* aligned = mapped;
    std::size_t space = 2 * bytes;
    std::align(bytes, bytes, aligned, space);
    auto* const buffer = static_cast<std::byte*>(aligned);
    if (aligned != mapped) ::munmap(mapped, 2 * bytes - space);
    ::munmap(buffer + bytes, space - bytes);
    ::madvise(buffer, bytes, MADV_HUGEPAGE);
    return buffer;
}

// A short write is left to the page cache, which then finds the cause. So is a full disk, where XFS first frees what it has
// preallocated, and a file system that refuses this alignment.
int write_blocks(int fd, std::uint64_t file_offset, std::byte* buffer, std::size_t bytes) {
    const std::size_t padding = -bytes % DirectWriter::ALIGNMENT_BYTES;
    std::memset(buffer + bytes, 0, padding);
    const iovec entry{.iov_base = buffer, .iov_len = bytes + padding};
    ssize_t count = 0;
    do {
        count = ::pwritev(fd, &entry, 1, static_cast<off_t>(file_offset));
    } while (count < 0 && errno == EINTR);
    if (count < 0 && errno != ENOSPC && errno != EDQUOT && errno != EINVAL) return errno;
    return std::cmp_equal(count, entry.iov_len) ? 0 : DirectWriter::USE_PAGE_CACHE;
}

int write_through(std::byte* buffer, int fd, std::uint64_t file_offset,
                  std::span<const ByteSpan> parts) {
    std::size_t filled = 0;
    for (ByteSpan rest : parts) {
        while (!rest.empty()) {
            const std::size_t count = std::min(rest.size(), DirectWriter::BUFFER_BYTES - filled);
            std::memcpy(buffer + filled, rest.data(), count);
            rest = rest.subspan(count);
            filled += count;
            if (filled < DirectWriter::BUFFER_BYTES) continue;
            if (const int outcome = write_blocks(fd, file_offset, buffer, filled)) return outcome;
            file_offset += std::exchange(filled, 0);
        }
    }
    return filled == 0 ? 0 : write_blocks(fd, file_offset, buffer, filled);
}

}  // namespace

void DirectWriter::Unmap::operator()(std::byte* buffer) const {
    ::munmap(buffer, BUFFER_BYTES);
}

int DirectWriter::write(int fd, std::uint64_t file_offset, std::span<const ByteSpan> parts) {
    MORTAR_ASSERT(file_offset % ALIGNMENT_BYTES == 0);
    Buffer buffer = is_enabled_ ? take_buffer() : nullptr;
    if (buffer == nullptr) return USE_PAGE_CACHE;
    // A second descriptor would count against the limit of open files.
    int outcome = USE_PAGE_CACHE;
    if (::fcntl(fd, F_SETFL, O_DIRECT) == 0) {
        outcome = write_through(buffer.get(), fd, file_offset, parts);
        if (::fcntl(fd, F_SETFL, 0) != 0) outcome = EIO;
    }
    const std::lock_guard lock(mutex_);
    idle_.push_back(std::move(buffer));
    return outcome;
}

DirectWriter::Buffer DirectWriter::take_buffer() {
    const std::lock_guard lock(mutex_);
    Buffer buffer;
    if (!idle_.empty()) {
        buffer = std::move(idle_.back());
        idle_.pop_back();
    } else if (buffer_count_ < BUFFERS_MAX) {
        buffer.reset(map_aligned(BUFFER_BYTES));
        if (buffer != nullptr) ++buffer_count_;
    }
    return buffer;
}

}  // namespace mortar
