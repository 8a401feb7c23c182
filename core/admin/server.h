// server: the admin server of a node: answer_admin over HTTP, and the page of /metrics, which takes its time.
// Owns:   what HttpServer owns. state must outlive its stop.
// Source: contract 5, contract 4 (listen_admin).
#pragma once

#include "core/admin/admin_gate.h"
#include "core/admin/console.h"
#include "core/admin/stats.h"
#include "core/env/env.h"
#include "core/http/http_server.h"
#include "core/service/group_directory.h"

namespace mortar {

// Returns null while the node recovers, and if it has no Kafka listener.
using GroupSource = std::function<const GroupDirectory*()>;

Result<std::unique_ptr<HttpServer>> start_admin_server(Env& env, const AdminState& state,
                                                       const std::string& address,
                                                       const AdminGate& gate = {},
                                                       const ConsoleSources& console = {},
                                                       const GroupSource& group_source = {});

}  // namespace mortar
