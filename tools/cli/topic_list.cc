// `topics list`, from the admin server.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "core/meta/catalog.h"
#include "tools/cli/admin_stats.h"
#include "tools/cli/table.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

RetentionPolicy policy_of(const ordered_json& retention) {
    const auto limit = [&retention](const char* name) {
        const ordered_json value = field_or_null(retention, name);
        return value.is_number_unsigned() ? value.get<std::uint64_t>() : 0;
    };
    return {limit("max_age_ms"), limit("max_bytes"),
            field_or_null(retention, "when_settled") == true,
            field_or_null(retention, "drop_unsettled") == true};
}

bool has_limit(const ordered_json& topic) {
    const RetentionPolicy policy = policy_of(field_or_null(topic, "retention"));
    return policy.max_age_ms > 0 || policy.max_bytes > 0;
}

// Only the leader knows held_by. A follower's list is still worth printing when the leader does not answer.
void prefer_leaders_list(Fiber& fiber, const Session& session, ordered_json& topics) {
    GlobalOptions options = session.options;
    options.connect_timeout_s = 1;
    Session brief{options, session.env, session.loop, session.token};
    const AdminPage page = ask_admin(fiber, brief, "node=self", "node");
    if (const auto* answer = std::get_if<ordered_json>(&page)) {
        const ordered_json& node = answer->at("node");
        const ordered_json leader_id = field_or_null(node, "leader_id");
        if (leader_id == node.at("node_id")) return;
        for (const ordered_json& admin : field_or_null(node, "admins")) {
            if (admin.at("node_id") != leader_id || !admin.at("addr").is_string()) continue;
            options.admin = admin.at("addr").get<std::string>();
            AdminPage leaders = ask_admin_for_all(fiber, brief, "topic", "topics");
            if (std::holds_alternative<AdminRefusal>(leaders)) break;
            topics = std::get<ordered_json>(std::move(leaders));
            return;
        }
    }
    fmt::print(stderr, "mortarmq: held_by is unknown: the leader's admin server was not reached\n");
}

ordered_json topic_row(const ordered_json& topic, bool is_json) {
    const ordered_json size = field_or_null(topic, "size_bytes");
    const ordered_json retention = field_or_null(topic, "retention");
    ordered_json row = {{"name", topic.at("topic")},  {"partitions", topic.at("partitions")},
                        {"state", topic.at("state")}, {"created_epoch", topic.at("created_epoch")},
                        {"size_bytes", size},         {"removed", field_or_null(topic, "removed")},
                        {"retention", retention}};
    if (is_json) return row;
    row["size"] = size_column(size);
    if (retention.is_object()) row["retention"] = policy_text(policy_of(retention));
    row["held_by"] = field_or_null(retention, "held_by");
    return row;
}

}  // namespace

int topics_list(Fiber& fiber, Session& session, const TopicsList& arguments) {
    AdminPage page = ask_admin_for_all(fiber, session, "topic", "topics");
    if (const auto* refusal = std::get_if<AdminRefusal>(&page)) return report(*refusal);
    ordered_json& topics = std::get<ordered_json>(page);
    const bool shows_holders = arguments.wide || session.options.json;
    if (shows_holders && std::any_of(topics.begin(), topics.end(), has_limit))
        prefer_leaders_list(fiber, session, topics);
    ordered_json rows = ordered_json::array();
    for (const ordered_json& topic : topics) {
        const std::string name = topic.at("topic");
        if (arguments.all || !name.ends_with(DLQ_SUFFIX))
            rows.push_back(topic_row(topic, session.options.json));
    }
    std::vector<const char*> columns = {"name", "partitions", "state", "created_epoch"};
    if (arguments.wide) columns.insert(columns.end(), {"size", "removed", "retention", "held_by"});
    print_table(session.options, columns, rows);
    return EXIT_DONE;
}

}  // namespace mortar::cli
