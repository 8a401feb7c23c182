#include "core/admin/console.h"

#include "core/admin/dashboard.h"
#include "core/base/json.h"
#include "core/base/text_input.h"
#include "core/meta/metadata_format.h"

namespace mortar {
namespace {

bool is_own_page(const HttpRequest& request, const NodeStatus& node) {
    const auto host = request.fields.find("host");
    if (host == request.fields.end()) return false;
    return equals_ignoring_case(request.origin, "http://" + host->second) ||
           equals_ignoring_case(request.origin, "https://" + host->second) ||
           is_dashboard(request.origin, node.admins, node.tls_expires_unix_s.has_value());
}

HttpAnswer answer_other_nodes(const NodeStatus& node) {
    HttpAnswer answer;
    JsonWriter writer(answer.body);
    writer.begin_object().key("other_nodes").begin_array();
    for (const NodeStatus::Admin& admin : node.admins) {
        if (admin.node_id != node.node_id && !admin.addr.empty()) writer.string(admin.addr);
    }
    writer.end_array().end_object();
    return answer;
}

void write_client(JsonWriter& writer, const ClientStatus& client) {
    constexpr std::int64_t MS_PER_S = 1000;
    writer.begin_object().key("id").number(client.id).key("peer").string(client.peer);
    writer.key("token").string(client.token).key("name").string(client.name);
    writer.key("connected_s").number(static_cast<std::uint64_t>(client.age.to_ms() / MS_PER_S));
    if (client.is_kafka) writer.key("protocol").string("kafka");
    if (!client.kafka_group.empty()) writer.key("kafka_group").string(client.kafka_group);
    writer.key("members").begin_array();
    for (const ClientStatus::Member& member : client.members) {
        writer.begin_object().key("group_id").number(member.group_id.value);
        writer.key("member_id").number(member.member_id.value).end_object();
    }
    writer.end_array().end_object();
}

HttpAnswer answer_clients(const ConsoleSources& sources, const HttpTarget& target) {
    // One more than a page tells whether another follows.
    ClientFilter filter{0, STATS_LIMIT_MAX + 1, std::nullopt};
    for (const auto& [name, value] : target.query) {
        const auto number = parse_number_between(value, "", "");
        if (number && name == "after") {
            filter.after_id = *number;
        } else if (number && name == "group_id" && *number <= UINT16_MAX) {
            filter.group_id = GroupId(static_cast<std::uint16_t>(*number));
        } else {
            return http_refusal(HTTP_BAD_REQUEST, "the parameters are after=ID and group_id=ID");
        }
    }
    std::vector<ClientStatus> clients = sources.clients(filter);
    const bool has_more = clients.size() > STATS_LIMIT_MAX;
    if (has_more) clients.pop_back();
    HttpAnswer answer;
    JsonWriter writer(answer.body);
    writer.begin_object().key("clients").begin_array();
    for (const ClientStatus& client : clients)
        write_client(writer, client);
    writer.end_array();
    if (has_more) writer.key("next_after").number(clients.back().id);
    writer.end_object();
    return answer;
}

}  // namespace

std::optional<HttpAnswer> answer_console(const AdminState& state, const AdminGate& gate,
                                         const ConsoleSources& sources,
                                         const HttpRequest& request) {
    const std::optional<HttpTarget> target = parse_http_target(request.target);
    if (!target) return std::nullopt;
    const bool is_socket = target->path == "/console/socket";
    const bool is_clients = target->path == "/console/clients";
    if (!is_socket && !is_clients && target->path != "/console") return std::nullopt;
    if (!sources.upgrade)
        return http_refusal(HTTP_NOT_FOUND, "admin_console is false in this node's configuration");
    if (std::optional<HttpAnswer> refusal = gate.require_known_host(request)) return refusal;
    const NodeStatus node = state.node_status();
    // Browsers let any page open a WebSocket, but always name its origin.
    if ((is_socket || !request.origin.empty()) && !is_own_page(request, node))
        return http_refusal(HTTP_FORBIDDEN,
                            "only the dashboards of this cluster may use the console");
    if (request.method == "OPTIONS") return HttpAnswer();
    if (request.method != "GET" && (request.method != "HEAD" || is_socket))
        return http_refusal(HTTP_METHOD_NOT_ALLOWED, "only GET and HEAD");
    if (is_socket) return sources.upgrade(request);
    if (!is_clients) return answer_other_nodes(node);
    if (std::optional<HttpAnswer> refusal = gate.check_as_client(request)) return refusal;
    return answer_clients(sources, *target);
}

}  // namespace mortar
