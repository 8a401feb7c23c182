// The routes of the console, which exist only with admin_console:
//   /console          the admin addresses of the other nodes, among which the page looks for the leader
//   /console/socket   a WebSocket that speaks the client protocol. Messages and actions pass only here, so they need what they need on the client port
//   /console/clients  this node's client connections
// All refuse a host name that the configuration does not list (DNS rebinding), and an Origin other than the cluster's own pages.
// Suspends: nothing.
#pragma once

#include <functional>

#include "core/admin/admin_gate.h"
#include "core/admin/stats.h"
#include "core/frontend/client_status.h"
#include "core/http/static_file.h"

namespace mortar {

// The functions are null if the console is off.
struct ConsoleSources {
    std::function<HttpAnswer(const HttpRequest&)> upgrade = {};
    std::function<std::vector<ClientStatus>(const ClientFilter&)> clients = {};
    StaticFiles scripts = {};
};

// Nothing if the request is for another route.
std::optional<HttpAnswer> answer_console(const AdminState& state, const AdminGate& gate,
                                         const ConsoleSources& sources, const HttpRequest& request);

}  // namespace mortar
