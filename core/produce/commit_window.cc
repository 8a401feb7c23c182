#include "core/produce/commit_window.h"

#include <algorithm>

namespace mortar {

void CommitWindow::on_committed(const Sample& request) {
    constexpr Duration TARGET_MIN = milliseconds(500);
    // A new segment or a busy processor delays some commits, whatever the window.
    constexpr Duration JITTER = milliseconds(500);
    // A burst can pass faster than a link's lasting rate.
    constexpr std::int64_t GROWTH_FACTOR_MAX = 8;

    const bool is_unloaded =
        std::max(request.load_at_append, request.load_at_commit) <= BYTES_MIN + request.bytes;
    if (is_unloaded || request.latency < unloaded_latency_) unloaded_latency_ = request.latency;
    // Under any load, a request waits for the running sync and then for its own.
    const Duration target = std::max(TARGET_MIN, unloaded_latency_ * 5 / 2);
    const Duration latency = std::max(request.latency, target / GROWTH_FACTOR_MAX);
    const auto fitting_in = [&](Duration time) {
        return std::clamp(request.load_at_append * static_cast<std::uint64_t>(time.to_ms()) /
                              static_cast<std::uint64_t>(latency.to_ms()),
                          BYTES_MIN, BYTES_MAX);
    };
    if (latency <= target) bytes_ = std::max(bytes_, fitting_in(target));
    if (latency > target + JITTER) bytes_ = std::min(bytes_, fitting_in(target + JITTER));
}

}  // namespace mortar
