#include "core/admin/kafka_groups.h"

#include "core/admin/stats_json.h"
#include "core/meta/metadata_format.h"

namespace mortar {
namespace {

struct KafkaQuery {
    std::optional<std::string> group;
    std::optional<std::string> after;
    std::uint64_t limit = STATS_LIMIT_DEFAULT;
    bool requires_members = false;
};

std::optional<KafkaQuery> parse_kafka_query(const HttpTarget& target) {
    KafkaQuery query;
    for (const auto& [name, value] : target.query) {
        if (name == "group") {
            query.group = value;
        } else if (name == "after") {
            query.after = value;
        } else if (name == "limit") {
            query.limit = parse_number_between(value, "", "").value_or(0);
        } else if (name == "members" && value == "required") {
            query.requires_members = true;
        } else {
            return std::nullopt;
        }
    }
    if (query.limit == 0 || query.limit > STATS_LIMIT_MAX) return std::nullopt;
    return query;
}

Result<HttpAnswer> answer_as_coordinator(Fiber& fiber, const GroupDirectory& groups,
                                         const AdminGate& gate, const HttpRequest& request,
                                         const KafkaQuery& query) {
    const Result<void> loaded = groups.load(fiber, GroupKind::KAFKA);
    if (loaded.is(ErrorCode::QUORUM_LOST))
        return http_refusal(HTTP_UNAVAILABLE, loaded.error().detail);
    MORTAR_TRY(loaded);
    HttpAnswer answer;
    if (!query.group) {
        GroupPage page(query.limit);
        MORTAR_TRY(groups.list(fiber, GroupKind::KAFKA, nullptr, query.after,
                               std::bind_front(&GroupPage::add, &page)));
        answer.body = page.finish();
        return answer;
    }
    // Names and hosts of clients are guarded as they are in the console.
    std::optional<HttpAnswer> refusal = gate.require_known_host(request);
    if (!refusal) refusal = gate.check_as_client(request);
    if (refusal && query.requires_members) return std::move(*refusal);
    const Result<GroupReport> group =
        groups.describe(fiber, GroupKind::KAFKA, nullptr, *query.group);
    if (group.is(ErrorCode::UNKNOWN_GROUP))
        return http_refusal(HTTP_NOT_FOUND, group.error().detail);
    if (!group.ok()) return group.error();
    answer.body = group_details_json(*group, !refusal);
    return answer;
}

}  // namespace

Result<HttpAnswer> answer_kafka_groups(Fiber& fiber, const AdminState& state, const AdminGate& gate,
                                       const GroupDirectory* groups, const HttpRequest& request,
                                       const HttpTarget& target) {
    if (request.method != "GET" && request.method != "HEAD")
        return http_refusal(HTTP_METHOD_NOT_ALLOWED, "only GET and HEAD");
    const std::optional<KafkaQuery> query = parse_kafka_query(target);
    if (!query) {
        return http_refusal(
            HTTP_BAD_REQUEST,
            "the parameters are group=NAME, members=required, after=NAME and limit=1..1000");
    }
    if (groups != nullptr) {
        Result<HttpAnswer> made = answer_as_coordinator(fiber, *groups, gate, request, *query);
        if (made.ok() || made.is(ErrorCode::CANCELLED)) return made;
    }
    const NodeStatus node = state.node_status();
    if (node.health == HealthStatus::RECOVERING || node.health == HealthStatus::QUARANTINED)
        return http_refusal(HTTP_UNAVAILABLE, "this node is not serving; /healthz says why");
    HttpAnswer answer;
    JsonWriter writer(answer.body);
    writer.begin_object().key("groups").begin_array().end_array();
    if (groups == nullptr && node.leader_id == node.node_id) {
        writer.key("listen_kafka").string("off");
    } else {
        write_leader_admin(writer, node);
    }
    writer.end_object();
    return answer;
}

}  // namespace mortar
