#include "core/admin/kafka_groups.h"

#include "core/admin/stats_json.h"
#include "core/meta/metadata_format.h"

namespace mortar {
namespace {

// A page ends with the group that reaches it.
constexpr std::size_t KAFKA_PAGE_BYTES = 1u << 20;
constexpr std::size_t KAFKA_PARTITIONS_LISTED_MAX = 10'000;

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

void write_lag_totals(JsonWriter& writer, const kafka::LagTotals& lag) {
    write_known(writer.key("lag"), true, lag.largest());
    write_known(writer.key("total_lag"), true, lag.sum());
    write_known(writer.key("offset_sum"), true, lag.offset_sum());
}

void write_kafka_summary(JsonWriter& writer, const kafka::GroupReport& group) {
    const std::string_view settled_state = group.member_count == 0 ? "empty" : "stable";
    writer.key("group").string(group.name);
    writer.key("state").string(group.is_rebalancing ? "rebalancing" : settled_state);
    writer.key("generation").number(group.generation);
    writer.key("protocol_type").string(group.protocol_type).key("protocol").string(group.protocol);
    writer.key("members").number(group.member_count);
    writer.key("partitions").number(group.partition_count);
    write_lag_totals(writer, group.lag);
    writer.key("topics").begin_array();
    for (const kafka::TopicReport& topic : group.topics) {
        write_lag_totals(writer.begin_object().key("topic").string(topic.name), topic.lag);
        writer.end_object();
    }
    writer.end_array();
}

void write_kafka_partitions(JsonWriter& writer, const kafka::GroupReport& group) {
    writer.key("partition_list").begin_array();
    std::size_t count = 0;
    for (const kafka::TopicReport& topic : group.topics) {
        for (const kafka::PartitionReport& partition : topic.partitions) {
            if (++count > KAFKA_PARTITIONS_LISTED_MAX) break;
            writer.begin_object().key("topic").string(topic.name);
            writer.key("partition").number(partition.partition.value);
            write_known(writer.key("offset"), true, partition.offset);
            write_known(writer.key("end_offset"), true, partition.end_offset);
            write_known(writer.key("lag"), true, partition.lag);
            write_known(writer.key("member"), true, partition.member);
            writer.end_object();
        }
    }
    writer.end_array();
}

void write_kafka_members(JsonWriter& writer, const kafka::GroupReport& group) {
    writer.key("member_list").begin_array();
    std::uint64_t place = 0;
    for (const kafka::MemberReport& member : group.members) {
        writer.begin_object().key("member").number(++place);
        writer.key("client_id").string(member.client_id).key("host").string(member.host);
        writer.key("member_id").string(member.member_id).key("instance_id");
        member.instance_id ? writer.string(*member.instance_id) : writer.value(JsonValue{});
        writer.end_object();
    }
    writer.end_array();
}

Result<HttpAnswer> describe_kafka_group(Fiber& fiber, const kafka::Node& node,
                                        const std::string& name, bool shows_members) {
    const std::optional<kafka::GroupReport> group =
        MORTAR_TRY(kafka::report_group(fiber, node, name));
    if (!group) return http_refusal(HTTP_NOT_FOUND, "no Kafka group of that name");
    HttpAnswer answer;
    JsonWriter writer(answer.body);
    writer.begin_object().key("groups").begin_array().begin_object();
    write_kafka_summary(writer, *group);
    write_kafka_partitions(writer, *group);
    if (shows_members) write_kafka_members(writer, *group);
    writer.end_object().end_array().end_object();
    return answer;
}

Result<HttpAnswer> list_kafka_groups(Fiber& fiber, const kafka::Node& node,
                                     const KafkaQuery& query) {
    HttpAnswer answer;
    JsonWriter writer(answer.body);
    writer.begin_object().key("groups").begin_array();
    std::uint64_t count = 0;
    std::string last_name;
    bool has_more = false;
    const auto add = [&](const kafka::GroupReport& group) {
        has_more = ++count > query.limit || answer.body.size() >= KAFKA_PAGE_BYTES;
        if (has_more) return false;
        write_kafka_summary(writer.begin_object(), group);
        writer.end_object();
        last_name = group.name;
        return true;
    };
    MORTAR_TRY(kafka::report_groups(fiber, node, query.after, add));
    writer.end_array();
    if (has_more) writer.key("next_after").string(last_name);
    writer.end_object();
    return answer;
}

Result<HttpAnswer> answer_as_coordinator(Fiber& fiber, const kafka::Node& node,
                                         const AdminGate& gate, const HttpRequest& request,
                                         const KafkaQuery& query) {
    const bool is_loaded = MORTAR_TRY(kafka::load_groups(fiber, node));
    if (!is_loaded) {
        return http_refusal(HTTP_UNAVAILABLE,
                            "the Kafka groups cannot be read yet; if this persists, look for "
                            "kafka_offsets_delayed in this node's log");
    }
    if (!query.group) return list_kafka_groups(fiber, node, query);
    // Names and hosts of clients are guarded as they are in the console.
    std::optional<HttpAnswer> refusal = gate.require_known_host(request);
    if (!refusal) refusal = gate.check_as_client(request);
    if (refusal && query.requires_members) return std::move(*refusal);
    return describe_kafka_group(fiber, node, *query.group, !refusal);
}

}  // namespace

Result<HttpAnswer> answer_kafka_groups(Fiber& fiber, const AdminState& state, const AdminGate& gate,
                                       const kafka::Node* kafka_node, const HttpRequest& request,
                                       const HttpTarget& target) {
    if (request.method != "GET" && request.method != "HEAD")
        return http_refusal(HTTP_METHOD_NOT_ALLOWED, "only GET and HEAD");
    const std::optional<KafkaQuery> query = parse_kafka_query(target);
    if (!query) {
        return http_refusal(
            HTTP_BAD_REQUEST,
            "the parameters are group=NAME, members=required, after=NAME and limit=1..1000");
    }
    if (kafka_node != nullptr) {
        Result<HttpAnswer> made = answer_as_coordinator(fiber, *kafka_node, gate, request, *query);
        if (made.ok() || made.is(ErrorCode::CANCELLED)) return made;
    }
    const NodeStatus node = state.node_status();
    if (node.health == HealthStatus::RECOVERING || node.health == HealthStatus::QUARANTINED)
        return http_refusal(HTTP_UNAVAILABLE, "this node is not serving; /healthz says why");
    HttpAnswer answer;
    JsonWriter writer(answer.body);
    writer.begin_object().key("groups").begin_array().end_array();
    if (kafka_node == nullptr && node.leader_id == node.node_id) {
        writer.key("listen_kafka").string("off");
    } else {
        write_leader_admin(writer, node);
    }
    writer.end_object();
    return answer;
}

}  // namespace mortar
