// proxy: joins one real broker to the simulated network: what clients and the other brokers send to the node arrives at the
//        process, and what the process says leaves from the node.
// Shape:    a connection of the simulated network and a socket of the kernel, with a fiber of the node for each way. So all
//           that the simulated network can do to a node (cut, slow, reset, half-open) happens to the process. The other
//           brokers are reached through addresses of the proxy (way_to).
//           The tap hears clients as their bytes leave for the process, and the broker as its bytes come out of the kernel.
//           What a process said that was killed, or to a client that was gone, counts as said.
// Owns:     the listeners for its process; connections end with the node's life.
// Suspends: nothing; its fibers do.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "io-sim/node.h"
#include "sim/observe/tap.h"
#include "sim/socket/socket.h"

namespace mortar::realsim {

// All connections of clients, over all brokers.
struct ClientConnections {
    sim::Tap& tap;
    // There each counts as a broker of its own: what two connections bring may have passed each other on the way.
    sim::WorldView& view;
    std::map<sim::ConnId, std::size_t> broker_of;
};

class Proxy {
  public:
    Proxy(sim::SimNode& node, std::size_t index, Poller& poller, ClientConnections& clients)
        : node_(node), index_(index), poller_(poller), clients_(clients) {}

    // Where the process listens.
    void lead_to(std::string client_address, std::string peer_address);
    // What the process takes for the address of that node.
    const std::string& way_to(const sim::SimNode& other);
    // Once in each life of the node.
    void open();
    // The process is dead and its node still alive: the kernel has the rest of what it said.
    void hear_last_words();

  private:
    struct Relay;

    void take_in(const char* name, std::uint16_t port, const std::string& address, bool is_client);
    void let_out(Listener& listener, const std::string& address);
    void carry(const std::shared_ptr<Relay>& relay);
    static void carry_in(Fiber& fiber, Relay& relay);
    static void carry_out(Fiber& fiber, Relay& relay);

    sim::SimNode& node_;
    std::size_t index_;
    Poller& poller_;
    ClientConnections& clients_;
    std::string client_address_;
    std::string peer_address_;
    std::map<std::string, std::unique_ptr<Listener>> ways_;  // by the address of the other broker
    std::map<sim::ConnId, Relay*> relays_;                   // of clients
};

}  // namespace mortar::realsim
