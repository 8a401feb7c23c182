// gateway: carries the connections of real clients into the simulated network.
// Shape:    each accepted socket gets a simulated connection from one node to a broker, and a fiber for each direction. Faults
//           of the simulated network therefore reach the client, and the checkers see its frames like any others.
// Owns:     the accepted sockets, which close when the node is killed.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "io-sim/node.h"
#include "sim/serve/listening_socket.h"
#include "sim/socket/socket.h"

namespace mortar::sim {

using ListeningSockets = std::vector<std::unique_ptr<ListeningSocket>>;

// One of each kind for each broker, in their order.
struct ServedPorts {
    ListeningSockets native;
    ListeningSockets kafka;  // empty without a Kafka listener
};

class Gateway {
  public:
    Gateway(SimNode& node, const ServedPorts& ports);
    ~Gateway() { close(); }
    Gateway(const Gateway&) = delete;
    Gateway& operator=(const Gateway&) = delete;

    // Waits in real time until a socket is ready, at most so long, and wakes its fibers.
    void wait(Duration patience) { poller_.wait(patience); }
    void accept_waiting();
    // Closes the ports and all connections. Must be called outside any fiber.
    void close();
    std::uint64_t received_bytes() const { return received_bytes_; }
    const std::string& node_name() const { return node_.name(); }
    // Whether bytes that were read from a broker at this simulated time were for a client that had closed its socket.
    bool was_client_gone(std::int64_t read_us) const { return late_reads_us_.contains(read_us); }

  private:
    struct Relay;

    void connect(Fiber& fiber, const std::shared_ptr<Relay>& relay, const std::string& broker);
    void carry_to_broker(Fiber& fiber, Relay& relay);
    void carry_to_client(Fiber& fiber, Relay& relay);

    SimNode& node_;
    // Each port, with the simulated address to which it leads.
    std::vector<std::pair<ListeningSocket*, std::string>> routes_;
    realsim::Poller poller_;
    std::uint64_t received_bytes_ = 0;
    std::set<std::int64_t> late_reads_us_;
};

}  // namespace mortar::sim
