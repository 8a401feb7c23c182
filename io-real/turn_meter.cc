#include "io-real/turn_meter.h"

#include <algorithm>
#include <ctime>

namespace mortar {
namespace {

constexpr Duration CPU_SAMPLE_INTERVAL = milliseconds(1);

Duration thread_cpu_time() {
    timespec time{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return seconds(time.tv_sec) + nanoseconds(time.tv_nsec);
}

}  // namespace

void TurnMeter::begin(MonoTime now) {
    began_at_ = ran_until_ = now;
    slowest_run_ = CPU_SAMPLE_INTERVAL;
    slowest_fiber_.clear();
    if (now - sampled_at_ < CPU_SAMPLE_INTERVAL) return;
    sampled_at_ = now;
    sampled_cpu_ = thread_cpu_time();
}

void TurnMeter::on_ran(const std::string& fiber, MonoTime now) {
    if (now - ran_until_ > slowest_run_) {
        slowest_run_ = now - ran_until_;
        slowest_fiber_ = fiber;
    }
    ran_until_ = now;
}

void TurnMeter::end() {
    longest_.elapsed = std::max(longest_.elapsed, elapsed());
    if (elapsed() <= longest_.cpu) return;
    const Duration cpu = std::min(thread_cpu_time() - sampled_cpu_, elapsed());
    if (cpu <= longest_.cpu) return;
    longest_.cpu = cpu;
    longest_.fiber = slowest_fiber_;
}

}  // namespace mortar
