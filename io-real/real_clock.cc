#include "io-real/real_clock.h"

#include <ctime>

#include "core/base/assert.h"

namespace mortar {
namespace {

struct Readings {
    MonoTime now;
    std::uint64_t wall_unix_ms = 0;
    MonoTime wall_ticks_at;  // when wall_unix_ms ceases to be current
};
thread_local constinit Readings latest;

Duration since_origin(clockid_t clock) {
    timespec time{};
    MORTAR_ASSERT(clock_gettime(clock, &time) == 0);
    return seconds(time.tv_sec) + nanoseconds(time.tv_nsec);
}

}  // namespace

MonoTime RealClock::now() const {
    return latest.now = MonoTime{} + since_origin(CLOCK_BOOTTIME);
}

std::uint64_t RealClock::wall_unix_ms() const {
    return static_cast<std::uint64_t>(since_origin(CLOCK_REALTIME).to_ms());
}

MonoTime RealClock::recent() const {
    return latest.now == MonoTime{} ? now() : latest.now;
}

std::uint64_t RealClock::recent_wall_unix_ms() const {
    if (recent() < latest.wall_ticks_at) return latest.wall_unix_ms;
    // Read first, so that the next millisecond is expected early rather than late.
    const MonoTime before = now();
    const Duration wall = since_origin(CLOCK_REALTIME);
    latest.wall_ticks_at = before + (milliseconds(wall.to_ms() + 1) - wall);
    return latest.wall_unix_ms = static_cast<std::uint64_t>(wall.to_ms());
}

}  // namespace mortar
