// gateway: carries the connections of real clients into the simulated network.
// Shape:    each accepted socket gets a simulated connection from one node to a broker, and a fiber for each direction. Faults
//           of the simulated network therefore reach the client, and the checkers see its frames like any others.
// Owns:     the accepted sockets, which close when the node is killed.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "io-sim/node.h"
#include "sim/serve/loopback_listener.h"
#include "sim/socket/socket.h"

namespace mortar::sim {

using LoopbackListeners = std::vector<std::unique_ptr<LoopbackListener>>;

class Gateway {
  public:
    // listeners: one for each broker, in their order.
    Gateway(SimNode& node, const LoopbackListeners& listeners);
    ~Gateway() { close(); }
    Gateway(const Gateway&) = delete;
    Gateway& operator=(const Gateway&) = delete;

    // Waits in real time until a socket is ready, at most so long, and wakes its fibers.
    void wait(Duration patience) { poller_.wait(patience); }
    void accept_waiting();
    // Closes the ports and all connections. Must be called outside any fiber.
    void close();
    std::uint64_t received_bytes() const { return received_bytes_; }

  private:
    struct Relay;

    void connect(Fiber& fiber, const std::shared_ptr<Relay>& relay, const std::string& broker);
    void carry_to_broker(Fiber& fiber, Relay& relay);
    static void carry_to_client(Fiber& fiber, Relay& relay);

    SimNode& node_;
    const LoopbackListeners& listeners_;
    std::vector<std::string> brokers_;  // simulated addresses
    realsim::Poller poller_;
    std::uint64_t received_bytes_ = 0;
};

}  // namespace mortar::sim
