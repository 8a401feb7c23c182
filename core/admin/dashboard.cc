#include "core/admin/dashboard.h"

#include <algorithm>

#include "core/admin/dashboard_html.h"
#include "core/node/config.h"

namespace mortar {
namespace {
constexpr std::string_view SCHEME = "http://";
constexpr std::string_view TLS_SCHEME = "https://";
}  // namespace

HttpAnswer dashboard_page(const std::vector<NodeStatus::Admin>& admins, bool has_tls) {
    HttpAnswer answer;
    answer.body = DASHBOARD_HTML;
    answer.content_type = "text/html; charset=utf-8";
    // Names of topics and groups are anybody's text: whatever they hold, only our own script runs.
    std::string& policy = answer.content_security_policy;
    policy = "default-src 'none'; script-src 'sha256-";
    policy.append(DASHBOARD_SCRIPT_SHA256).append("' 'self'; style-src 'sha256-");
    policy.append(DASHBOARD_STYLE_SHA256).append("' 'self'; img-src data:; connect-src 'self'");
    for (const NodeStatus::Admin& admin : admins) {
        if (admin.addr.empty()) continue;
        policy.append(" ").append(SCHEME).append(admin.addr).append(" ws://").append(admin.addr);
        if (has_tls)
            policy.append(" ")
                .append(TLS_SCHEME)
                .append(admin.addr)
                .append(" wss://")
                .append(admin.addr);
    }
    policy.append("; base-uri 'none'; form-action 'none'; frame-ancestors 'none'");
    return answer;
}

std::optional<HttpAnswer> dashboard_asset(const HttpRequest& request, StaticFiles console_scripts) {
    if (request.method != "GET" && request.method != "HEAD") return std::nullopt;
    auto asset = std::ranges::find(DASHBOARD_ASSETS, request.target, &StaticFile::path);
    if (asset == DASHBOARD_ASSETS.end()) {
        asset = std::ranges::find(console_scripts, request.target, &StaticFile::path);
        if (asset == console_scripts.end()) return std::nullopt;
    }
    HttpAnswer answer;
    answer.body = asset->body;
    answer.content_type = asset->path.ends_with(".css") ? "text/css; charset=utf-8"
                                                        : "text/javascript; charset=utf-8";
    answer.content_security_policy = "default-src 'none'";
    return answer;
}

bool is_dashboard(std::string_view origin, const std::vector<NodeStatus::Admin>& admins,
                  bool has_tls) {
    const std::string_view scheme = has_tls && origin.starts_with(TLS_SCHEME) ? TLS_SCHEME : SCHEME;
    if (!origin.starts_with(scheme)) return false;
    const Result<ListenAddress> page = parse_address(origin.substr(scheme.size()));
    if (!page.ok()) return false;
    return std::any_of(admins.begin(), admins.end(), [&](const NodeStatus::Admin& admin) {
        const Result<ListenAddress> own = parse_address(admin.addr);
        if (!own.ok() || own->port != page->port) return false;
        // People say localhost.
        return own->host == page->host ||
               (is_loopback_host(own->host) && is_loopback_host(page->host));
    });
}

}  // namespace mortar
