// Server accepts Kafka clients. They share the native server's memory and its limit of connections.
// Suspends: serve, drain.
#pragma once

#include <list>

#include "core/kafka/connection.h"
#include "core/session/server.h"

namespace mortar::kafka {

class Server {
  public:
    Server(Node& node, SessionServer& sessions)
        : node_(node), sessions_(sessions), log_(node.env), running_(node.env.scheduler) {}

    // Until the listener is closed.
    void serve(Fiber& fiber, Listener& listener);
    // Sends the outstanding responses, and closes all connections.
    void drain(Fiber& fiber);
    void end_revoked_connections();

  private:
    void start(std::unique_ptr<Conn> conn);

    Node& node_;
    SessionServer& sessions_;
    RefusalLog log_;
    std::list<Connection> connections_;
    Event ended_;
    Group running_;
};

}  // namespace mortar::kafka
