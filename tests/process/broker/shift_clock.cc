// shift_clock: a preloaded library (LD_PRELOAD) that sets a broker's wall clock wrong, and leaves its monotonic clock alone.
// MORTAR_SHIFT_CLOCK names a file that holds the offset in seconds. It is read at every call, so a test can make the clock jump.
#include <dlfcn.h>

#include <cstdlib>
#include <ctime>
#include <fstream>

extern "C" int clock_gettime(
    clockid_t clock,
    timespec* time) noexcept {  // NOLINT(readability-inconsistent-declaration-parameter-name)
    using GetTime = int (*)(clockid_t, timespec*);
    static const auto REAL = reinterpret_cast<GetTime>(dlsym(RTLD_NEXT, "clock_gettime"));
    static const char* const PATH =
        std::getenv("MORTAR_SHIFT_CLOCK");  // NOLINT(concurrency-mt-unsafe)
    const int result = REAL(clock, time);
    std::time_t offset = 0;
    if (result == 0 && clock == CLOCK_REALTIME && PATH != nullptr && std::ifstream(PATH) >> offset)
        time->tv_sec += offset;
    return result;
}
