#include "sim/workload/balanced_net.h"

#include <algorithm>

#include "core/base/assert.h"

namespace mortar::sim {

BalancedNet::BalancedNet(const client::ClientEnv& env, std::vector<std::string> backends,
                         std::function<bool(std::size_t)> is_in_use)
    : env_(env),
      backends_(std::move(backends)),
      is_in_use_(std::move(is_in_use)),
      rng_(env.rng.stream("balancer")),
      is_random_(rng_.one_in(2)),
      drops_packets_(rng_.one_in(2)),
      chosen_at_(backends_.size()) {}

Result<std::unique_ptr<Conn>> BalancedNet::connect(Fiber& fiber, const std::string& address,
                                                   MonoTime deadline) {
    if (address == BALANCER_ADDRESS) {
        std::size_t backend = choose_backend();
        while (!is_in_use_(backend))
            backend = choose_backend();
        return env_.net.connect(fiber, backends_[backend], deadline);
    }
    MORTAR_SOMETIMES(true, "balancer: a client tries the leader's own address");
    if (!drops_packets_) return make_error(ErrorCode::CONNECTION_REFUSED, address);
    MORTAR_TRY(env_.scheduler.sleep_until(fiber, deadline));
    return make_error(ErrorCode::TIMED_OUT, "connect to " + address);
}

std::size_t BalancedNet::choose_backend() {
    // Pure chance could avoid the leader for any length of time, and no bound would hold.
    constexpr std::uint64_t PASSED_OVER_MAX = 8;
    const auto oldest = std::ranges::min_element(chosen_at_);
    const bool is_free = is_random_ && connect_count_ - *oldest < PASSED_OVER_MAX;
    const std::size_t chosen = is_free ? rng_.below(backends_.size())
                                       : static_cast<std::size_t>(oldest - chosen_at_.begin());
    chosen_at_[chosen] = ++connect_count_;
    return chosen;
}

}  // namespace mortar::sim
