// dashboard: the page at GET /, and whose pages may read this node's state.
// Shape:    dashboard.html, which cmake puts into the program. It asks every node of the cluster for /healthz and /stats, so
//           that it shows all of them and goes on when the node it came from is away. Hence a node lets the pages of the others
//           read its answers, and no other page.
// Source:   contract 5 (GET /), contract 4 (listen_admin).
#pragma once

#include <string_view>
#include <vector>

#include "core/admin/stats.h"
#include "core/http/static_file.h"

namespace mortar {

HttpAnswer dashboard_page(const std::vector<NodeStatus::Admin>& admins, bool has_tls = false);
// A script or style sheet of the page, if the request is for one.
std::optional<HttpAnswer> dashboard_asset(const HttpRequest& request, StaticFiles console_scripts);
// origin: as a browser sends it, http://HOST:PORT, or with has_tls also https://HOST:PORT.
bool is_dashboard(std::string_view origin, const std::vector<NodeStatus::Admin>& admins,
                  bool has_tls = false);

}  // namespace mortar
