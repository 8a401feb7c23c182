// slow_syncs: a preloaded library (LD_PRELOAD) that delays each fsync and fdatasync.
// MORTAR_SLOW_SYNCS names a file that holds the delay in milliseconds. A waiting sync reads it again,
// so a test makes syncs hang with a large delay, and releases them with a small one.
// If MORTAR_SYNC_LOG names a file that exists, the path of each synced file is appended to it as a line.
#include <dlfcn.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds POLL_INTERVAL{20};

std::chrono::milliseconds current_delay() {
    int delay_ms = 0;
    if (const char* control = std::getenv("MORTAR_SLOW_SYNCS")) std::ifstream(control) >> delay_ms;
    return std::chrono::milliseconds(delay_ms);
}

void log_sync(int fd) {
    const char* log_path = std::getenv("MORTAR_SYNC_LOG");
    const int log = log_path == nullptr ? -1 : ::open(log_path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (log < 0) return;
    std::error_code ignored;
    const std::string line =
        std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), ignored).string() +
        '\n';
    if (::write(log, line.data(), line.size()) < 0) std::abort();
    ::close(log);
}

int sync_late(const char* name, int fd) {
    log_sync(fd);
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
