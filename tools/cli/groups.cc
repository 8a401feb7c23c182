// groups: list, describe and delete. What groups have settled is known to the leader, whichever node is asked.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "core/client/admin.h"
#include "tools/cli/admin_stats.h"
#include "tools/cli/metadata.h"
#include "tools/cli/table.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

// A member of the group as the page tells it, with the partitions that it owns.
ordered_json member_row(const ordered_json& group, const ordered_json& member) {
    std::uint64_t ownership_epoch = 0;
    ordered_json lag = 0;  // null when that of one partition is not known
    ordered_json owned = ordered_json::array();
    for (const ordered_json& partition : group.at("partition_list")) {
        if (partition.at("owner") != member) continue;
        ownership_epoch =
            std::max(ownership_epoch, partition.at("ownership_epoch").get<std::uint64_t>());
        if (lag.is_null() || partition.at("lag").is_null()) {
            lag = nullptr;
        } else {
            lag = std::max(lag.get<std::uint64_t>(), partition.at("lag").get<std::uint64_t>());
        }
        owned.push_back({{"partition", partition.at("partition")},
                         {"ownership_epoch", partition.at("ownership_epoch")},
                         {"ack_floor", partition.at("ack_floor")},
                         {"lag", partition.at("lag")},
                         {"in_flight", partition.at("in_flight")}});
    }
    return {{"member", member},
            {"assignment_epoch", group.at("assignment_epoch")},
            {"ownership_epoch", owned.empty() ? ordered_json() : ordered_json(ownership_epoch)},
            {"lag", lag},
            {"partitions", owned}};
}

}  // namespace

int groups_list(Fiber& fiber, Session& session, const GroupsList& arguments) {
    // Else a mistyped topic would pass for one that nobody reads.
    if (!arguments.topic.empty()) {
        const AdminPage topic =
            ask_admin(fiber, session, "topic=" + percent_encoded(arguments.topic), "topics");
        const auto* refusal = std::get_if<AdminRefusal>(&topic);
        if (refusal != nullptr && refusal->http_status == HTTP_NOT_FOUND) {
            return report(
                AdminRefusal{EXIT_REFUSED, HTTP_NOT_FOUND,
                             fmt::format("there is no topic {}: `mortarmq topics list` shows them",
                                         arguments.topic)});
        }
        if (refusal != nullptr) return report(*refusal);
    }
    const AdminPage groups = ask_admin_for_all(fiber, session, "group", "groups");
    if (const auto* refusal = std::get_if<AdminRefusal>(&groups)) return report(*refusal);
    ordered_json rows = ordered_json::array();
    for (const ordered_json& group : std::get<ordered_json>(groups)) {
        if (!arguments.topic.empty() && group.at("topic") != arguments.topic) continue;
        rows.push_back({{"group", group.at("group")},
                        {"topic", group.at("topic")},
                        {"lag", group.at("lag")},
                        {"state", group.at("state")},
                        {"parked", field_or_null(group, "parked")},
                        {"expired", field_or_null(group, "expired")}});
    }
    std::vector<const char*> columns = {"group", "topic", "lag", "state"};
    if (arguments.wide) columns.insert(columns.end(), {"parked", "expired"});
    print_table(session.options, columns, rows);
    return EXIT_DONE;
}

int groups_describe(Fiber& fiber, Session& session, const GroupsDescribe& arguments) {
    const AdminPage page =
        ask_admin(fiber, session, "group=" + percent_encoded(arguments.name), "groups");
    if (const auto* refusal = std::get_if<AdminRefusal>(&page)) {
        if (refusal->http_status != HTTP_NOT_FOUND) return report(*refusal);
        return report(
            AdminRefusal{EXIT_REFUSED, HTTP_NOT_FOUND,
                         fmt::format("there is no group {}: `mortarmq groups list` shows them",
                                     arguments.name)});
    }
    const ordered_json& group = std::get<ordered_json>(page).at("groups").at(0);
    ordered_json rows = ordered_json::array();
    for (const ordered_json& member : group.at("members"))
        rows.push_back(member_row(group, member));
    if (rows.empty()) {
        const ordered_json& lag = group.at("lag");
        fmt::print(stderr, "{} has no members now, and is {} messages behind\n", arguments.name,
                   lag.is_null() ? "an unknown number of" : lag.dump());
    }
    const ordered_json expired = field_or_null(group, "expired");
    if (expired.is_number() && expired != 0) {
        fmt::print(stderr, "{} messages expired before {} settled them\n", expired.dump(),
                   arguments.name);
    }
    print_table(session.options, {"member", "assignment_epoch", "ownership_epoch", "lag"}, rows);
    return EXIT_DONE;
}

int groups_delete(Fiber& fiber, Session& session, const GroupsDelete& arguments) {
    const int confirmed = confirm_deletion(
        arguments.name,
        fmt::format("deletes the group {0}: what it has acknowledged is forgotten, "
                    "a new group {0} begins anew; the messages stay",
                    arguments.name),
        arguments.yes);
    if (confirmed != EXIT_DONE) return confirmed;
    return with_link(fiber, session, [&](client::Link& link) {
        const Result<void> deleted = client::delete_group(fiber, session.env, link, arguments.name,
                                                          session.connect_deadline());
        if (deleted.is(ErrorCode::GROUP_EXISTS_MISMATCH)) {
            fmt::print(stderr,
                       "mortarmq: {} has members: stop them first; `mortarmq groups describe {}` "
                       "shows them\n",
                       arguments.name, arguments.name);
            return EXIT_REFUSED;
        }
        const bool is_missing = deleted.is(ErrorCode::UNKNOWN_TOPIC);
        if (!deleted.ok() && !is_missing) return report(deleted.error());
        const ordered_json row = {{"result", is_missing ? "not_found" : "deleted"}};
        print_table(session.options, {"result"}, row);
        return is_missing ? EXIT_REFUSED : EXIT_DONE;
    });
}

}  // namespace mortar::cli
