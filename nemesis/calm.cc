#include "nemesis/calm.h"

#include <algorithm>
#include <cstdint>
#include <vector>

namespace mortar::sim {
namespace {

constexpr Duration CALM_EVERY = seconds(30);
// An election and the clients' reconnects take about half of it.
constexpr Duration CALM_LENGTH = seconds(5);
constexpr Duration FAULTS_AFTER_CALM_MIN = seconds(5);

}  // namespace

std::vector<CalmPeriod> draw_calm_periods(MonoTime begin, MonoTime end, Rng& rng) {
    std::vector<CalmPeriod> periods;
    for (MonoTime from = begin; from < end; from = from + CALM_EVERY) {
        const Duration slack =
            std::min(CALM_EVERY, end - from) - CALM_LENGTH - FAULTS_AFTER_CALM_MIN;
        if (slack < Duration{}) break;
        const MonoTime at = from + milliseconds(rng.between(0, slack.to_ms()));
        periods.push_back({at, at + CALM_LENGTH});
    }
    return periods;
}

void keep_calm(std::vector<Fault>& schedule, CalmPeriod period) {
    std::erase_if(schedule, [period](const Fault& fault) {
        return fault.at >= period.begin && fault.at < period.end;
    });
    for (Fault& fault : schedule) {
        // The duration of a rolling restart is the time between two of its steps, and the cluster serves meanwhile.
        if (fault.at < period.begin && fault.family != "rolling")
            fault.duration = std::min(fault.duration, period.begin - fault.at);
    }
}

}  // namespace mortar::sim
