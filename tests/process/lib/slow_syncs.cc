// slow_syncs: a preloaded library (LD_PRELOAD) that delays each fsync and fdatasync.
// MORTAR_SLOW_SYNCS names a file that holds the delay in milliseconds. A waiting sync reads it again,
// so a test makes syncs hang with a large delay, and releases them with a small one.
#include <dlfcn.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds POLL_INTERVAL{20};

std::chrono::milliseconds current_delay() {
    int delay_ms = 0;
    if (const char* control = std::getenv("MORTAR_SLOW_SYNCS")) std::ifstream(control) >> delay_ms;
    return std::chrono::milliseconds(delay_ms);
}

int sync_late(const char* name, int fd) {
    const auto start = Clock::now();
    for (auto due = start + current_delay(); Clock::now() < due; due = start + current_delay())
        std::this_thread::sleep_until(std::min(due, Clock::now() + POLL_INTERVAL));
    return reinterpret_cast<int (*)(int)>(::dlsym(RTLD_NEXT, name))(fd);
}

}  // namespace

extern "C" {

int fsync(int fd) {
    return sync_late("fsync", fd);
}
int fdatasync(int fd) {
    return sync_late("fdatasync", fd);
}
}
