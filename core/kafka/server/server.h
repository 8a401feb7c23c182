// Server accepts Kafka clients. They share the native server's memory and its limit of connections.
// Suspends: serve, drain.
#pragma once

#include <map>

#include "core/kafka/server/connection.h"

namespace mortar::kafka {

class Server {
  public:
    Server(Node& node, SharedWithNative shared)
        : node_(node), shared_(std::move(shared)), log_(node.env), running_(node.env.scheduler) {}

    // Until the listener is closed.
    void serve(Fiber& fiber, Listener& listener, std::string_view name);
    // Sends the outstanding responses, and closes all connections.
    void drain(Fiber& fiber);
    // After each change of the tokens, users, ACLs or trusted authorities.
    void on_rights_changed();
    // Merges its clients into a page of the native ones.
    void add_clients(const ClientFilter& filter, std::vector<ClientStatus>& page) const;

  private:
    void start(std::unique_ptr<Conn> conn, std::string_view listener);

    Node& node_;
    SharedWithNative shared_;
    RefusalLog log_;
    std::map<std::uint64_t, Connection> connections_;  // they share their ids with native ones
    Event ended_;
    Group running_;
};

}  // namespace mortar::kafka
