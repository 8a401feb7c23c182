// BalancedNet: the network of a client that can reach the cluster only through a layer 4 load balancer without health checks.
#pragma once

#include <vector>

#include "core/client/link.h"

namespace mortar::sim {

inline constexpr const char* BALANCER_ADDRESS = "balancer:7188";

class BalancedNet final : public Net {
  public:
    // The policy (round robin or random), and whether other addresses refuse connections or drop packets, are drawn.
    BalancedNet(const client::ClientEnv& env, std::vector<std::string> backends,
                std::function<bool(std::size_t backend)> is_in_use);

    Result<std::unique_ptr<Listener>> listen(const std::string& address) override {
        return env_.net.listen(address);
    }
    Result<std::unique_ptr<Conn>> connect(Fiber& fiber, const std::string& address,
                                          MonoTime deadline) override;

  private:
    std::size_t choose_backend();

    client::ClientEnv env_;
    std::vector<std::string> backends_;
    std::function<bool(std::size_t)> is_in_use_;
    Rng rng_;
    bool is_random_;
    bool drops_packets_;
    std::vector<std::uint64_t> chosen_at_;  // by backend, as a value of connect_count_
    std::uint64_t connect_count_ = 0;
};

}  // namespace mortar::sim
