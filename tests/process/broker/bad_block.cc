// A preloaded library (LD_PRELOAD) that acts as a bad sector. MORTAR_BAD_BLOCK names a hard link to a file, whose second 4 KiB block
// fails every read with EIO while that link exists.
#include <dlfcn.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace {

constexpr off_t BLOCK_BYTES = 4096;

bool is_bad_file(int fd) {
    const char* link = std::getenv("MORTAR_BAD_BLOCK");
    struct stat bad {};
    struct stat file {};
    return link != nullptr && ::stat(link, &bad) == 0 && ::fstat(fd, &file) == 0 &&
           file.st_dev == bad.st_dev && file.st_ino == bad.st_ino;
}

}  // namespace

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's names are reserved.
extern "C" ssize_t pread(int fd, void* into, size_t count, off_t offset) {
    if (offset < 2 * BLOCK_BYTES && offset + static_cast<off_t>(count) > BLOCK_BYTES &&
        is_bad_file(fd)) {
        errno = EIO;
        return -1;
    }
    return reinterpret_cast<decltype(&pread)>(::dlsym(RTLD_NEXT, "pread"))(fd, into, count, offset);
}

// The broker asks the page cache first, which never has that file.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's names are reserved.
extern "C" ssize_t preadv2(int fd, const iovec* parts, int count, off_t offset, int flags) {
    if (is_bad_file(fd)) {
        errno = EAGAIN;
        return -1;
    }
    const auto next = reinterpret_cast<decltype(&preadv2)>(::dlsym(RTLD_NEXT, "preadv2"));
    return next(fd, parts, count, offset, flags);
}
