// A preloaded library (LD_PRELOAD) that reports a disk of 100 GiB, of which MORTAR_FREE_MIB are free.
#include <sys/statvfs.h>

#include <cstdlib>

extern "C" int statvfs(const char* /*path*/, struct statvfs* status) noexcept {
    const char* const free_mib = std::getenv("MORTAR_FREE_MIB");
    if (free_mib == nullptr) std::abort();
    *status = {};
    status->f_frsize = 1 << 20;
    status->f_blocks = 100 << 10;
    status->f_bavail = std::strtoul(free_mib, nullptr, 10);
    return 0;
}
