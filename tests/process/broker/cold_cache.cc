// cold_cache: a preloaded library (LD_PRELOAD) that makes preadv2 with RWF_NOWAIT behave as on Linux 5.9 and 5.10 with a cold page
// cache. Such a read stops before the page with the read-ahead mark, and returns 0 at it, as if the file ended there.
// Here the second page of every file has that mark. Each false end appends a byte to the file that MORTAR_FALSE_ENDS names.
#include <dlfcn.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>

namespace {

constexpr off_t MARKED_PAGE_BEGIN = 4096;
constexpr off_t MARKED_PAGE_END = 8192;

using Read = ssize_t (*)(int, const iovec*, int, off_t, int);

ssize_t read_cold(const char* name, int fd, const iovec* parts, int count, off_t offset,
                  int flags) {
    const auto read = reinterpret_cast<Read>(::dlsym(RTLD_NEXT, name));
    if ((flags & RWF_NOWAIT) == 0 || count == 0 || offset >= MARKED_PAGE_END)
        return read(fd, parts, count, offset, flags);
    if (offset < MARKED_PAGE_BEGIN) {
        iovec first = *parts;
        first.iov_len =
            std::min(first.iov_len, static_cast<std::size_t>(MARKED_PAGE_BEGIN - offset));
        return read(fd, &first, 1, offset, flags & ~RWF_NOWAIT);
    }
    struct stat status {};
    const char* witness = std::getenv("MORTAR_FALSE_ENDS");
    if (witness != nullptr && ::fstat(fd, &status) == 0 && offset < status.st_size)
        std::ofstream(witness, std::ios::app) << '.';
    return 0;
}

}  // namespace

extern "C" {

ssize_t preadv2(int fd, const iovec* parts, int count, off_t offset, int flags) {
    return read_cold("preadv2", fd, parts, count, offset, flags);
}
ssize_t preadv64v2(int fd, const iovec* parts, int count, off64_t offset, int flags) {
    return read_cold("preadv64v2", fd, parts, count, offset, flags);
}
}
