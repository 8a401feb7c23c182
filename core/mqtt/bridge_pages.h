// bridge_pages: what a bridge tells over HTTP: /healthz for a supervisor, /metrics for Prometheus.
// Shape:  pure functions of the bridge's status. /healthz is 200 while both sides are connected and the status names no
//         trouble, else 503 with the reason.
// Source: contract 9 (health and counters).
#pragma once

#include "core/http/http_server.h"
#include "core/mqtt/bridge.h"

namespace mortar::mqtt {

HttpAnswer answer_bridge(const BridgeStatus& status, const HttpRequest& request);

}  // namespace mortar::mqtt
