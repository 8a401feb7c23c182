#include "core/admin/server.h"

#include "core/admin/dashboard.h"
#include "core/admin/kafka_groups.h"
#include "core/admin/metrics.h"
#include "core/fiber/mutex.h"

namespace mortar {
namespace {

// Probes need no token, and the dashboard asks for one.
Result<HttpAnswer> answer_if_admitted(Fiber& fiber, const AdminState& state, const AdminGate& gate,
                                      const ConsoleSources& console, const GroupDirectory* groups,
                                      const HttpRequest& request) {
    if (std::optional<HttpAnswer> refusal = gate.check_host(request)) return std::move(*refusal);
    if (std::optional<HttpAnswer> asset = dashboard_asset(request, console.scripts))
        return std::move(*asset);
    if (std::optional<HttpAnswer> answer = answer_console(state, gate, console, request))
        return std::move(*answer);
    const std::optional<HttpTarget> target = parse_http_target(request.target);
    const bool is_for_groups = target && target->path == KAFKA_GROUPS_PATH;
    // A browser asks before it sends a token to another node.
    if ((gate.requires_token() || is_for_groups) && request.method == "OPTIONS")
        return HttpAnswer();
    std::optional<HttpAnswer> refusal = gate.check_token(request);
    if (!refusal && is_for_groups)
        return answer_kafka_groups(fiber, state, gate, groups, request, *target);
    if (!refusal) return answer_admin(state, request.method, request.target);
    const bool is_open =
        target && (target->path == "/healthz" || target->path == "/readyz" || target->path == "/");
    if (!is_open) return std::move(*refusal);
    return answer_admin(state, request.method, request.target, Names::HIDDEN);
}

}  // namespace

Result<std::unique_ptr<HttpServer>> start_admin_server(Env& env, const AdminState& state,
                                                       const std::string& address,
                                                       const AdminGate& gate,
                                                       const ConsoleSources& console,
                                                       const GroupSource& group_source) {
    // Many pages at once would hold up the node's other work with a slice each.
    const auto one_page = std::make_shared<Mutex>();
    const auto answer = [&env, &state, gate, console, group_source, one_page](
                            Fiber& fiber, const HttpRequest& request) -> Result<HttpAnswer> {
        const GroupDirectory* groups = group_source ? group_source() : nullptr;
        HttpAnswer made =
            MORTAR_TRY(answer_if_admitted(fiber, state, gate, console, groups, request));
        if (made.content_type == METRICS_CONTENT_TYPE) {
            const Mutex::Guard guard = MORTAR_TRY(one_page->lock(fiber));
            made.body = MORTAR_TRY(make_metrics(fiber, env, state, groups));
        }
        if (request.origin.empty()) return made;
        const NodeStatus node = state.node_status();
        if (is_dashboard(request.origin, node.admins, node.tls_expires_unix_s.has_value()))
            made.allowed_origin = request.origin;
        return made;
    };
    return HttpServer::start(env.clock, env.scheduler, env.net, address, answer);
}

}  // namespace mortar
