#include "io-sim/sim_cpu.h"

#include <algorithm>

namespace mortar::sim {
namespace {

constexpr std::uint64_t ENTRY_NS = 100;
constexpr std::uint64_t MUTATION_NS = 1'000;
constexpr std::uint64_t RECORD_NS = 1'000;
constexpr std::uint64_t BYTE_NS = 1;

}  // namespace

Duration SimCpu::cost() const {
    const std::uint64_t scaled = counts_.entries * ENTRY_NS + counts_.mutations * MUTATION_NS;
    const std::uint64_t unscaled = counts_.records * RECORD_NS + counts_.bytes * BYTE_NS;
    return {static_cast<std::int64_t>(scaled) * scale_ + static_cast<std::int64_t>(unscaled)};
}

void SimCpu::charge(const std::string& fiber, MonoTime now) {
    const Duration turn = cost();
    if (turn == Duration{}) return;
    counts_ = {};
    busy_until_ = std::max(busy_until_, now) + turn;
    if (on_turn_) on_turn_(fiber, turn);
}

void SimCpu::reset() {
    counts_ = {};
    busy_until_ = {};
}

}  // namespace mortar::sim
