// A preloaded library (LD_PRELOAD) that lets time pass for a broker. MORTAR_ADVANCE_CLOCK names a file that holds the number of
// seconds to add, as a 64-bit integer. A sleeping broker notices a change when it next wakes up.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <ctime>

namespace {

const volatile std::int64_t* map_seconds() {
    const char* const path = std::getenv("MORTAR_ADVANCE_CLOCK");  // NOLINT(concurrency-mt-unsafe)
    if (path == nullptr) std::abort();
    const int file = open(path, O_RDONLY | O_CLOEXEC);
    void* const mapped = mmap(nullptr, sizeof(std::int64_t), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) std::abort();
    close(file);
    return static_cast<const std::int64_t*>(mapped);
}

}  // namespace

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
    using GetTime = int (*)(clockid_t, timespec*);
    static const auto REAL = reinterpret_cast<GetTime>(dlsym(RTLD_NEXT, "clock_gettime"));
    static const volatile std::int64_t* const SECONDS = map_seconds();
    const int result = REAL(clock, time);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME))
        time->tv_sec += *SECONDS;
    return result;
}
