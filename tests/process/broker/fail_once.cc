// A preloaded library (LD_PRELOAD) that fails one sync with EIO each time the file named by MORTAR_FAIL_ONCE appears.
#include <dlfcn.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's name is reserved.
extern "C" int fdatasync(int fd) {
    const char* trigger = std::getenv("MORTAR_FAIL_ONCE");
    if (trigger != nullptr && ::unlink(trigger) == 0) {
        errno = EIO;
        return -1;
    }
    return reinterpret_cast<int (*)(int)>(::dlsym(RTLD_NEXT, "fdatasync"))(fd);
}
