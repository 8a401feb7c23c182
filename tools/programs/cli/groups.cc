// groups: list, describe and delete. What groups have settled is known to the leader, whichever node is asked.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "core/client/admin.h"
#include "core/meta/catalog.h"
#include "tools/programs/cli/inventory.h"
#include "tools/programs/cli/kafka_groups.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/queues.h"
#include "tools/programs/cli/table.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

// A member of the group as the page tells it, with the partitions that it owns.
ordered_json member_row(const ordered_json& group, const ordered_json& member) {
    ordered_json ownership_epoch;  // null is less than any number
    ordered_json lag = 0;          // null when that of one partition is not known
    ordered_json owned = ordered_json::array();
    for (const ordered_json& partition : group.at("partition_list")) {
        if (partition.at("owner") != member) continue;
        ownership_epoch = std::max(ownership_epoch, partition.at("ownership_epoch"));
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
    // Every member of a shared group takes from all partitions.
    if (group.contains("queue") && group.at("queue").at("shared") == true) lag = group.at("lag");
    return {{"member", member},
            {"assignment_epoch", group.at("assignment_epoch")},
            {"ownership_epoch", ownership_epoch},
            {"lag", lag},
            {"partitions", owned}};
}

ordered_json group_row(const ordered_json& group) {
    return {{"group", group.at("group")},
            {"topic", group.at("topic")},
            {"lag", group.at("lag")},
            {"state", group.at("state")},
            {"parked", field_or_null(group, "parked")},
            {"expired", field_or_null(group, "expired")},
            {"total_lag", total_lag_of(group)},
            {"members", group.value("member_count", group.at("members").size())}};
}

void print_cursors(const Session& session, const ordered_json& group, bool uses_offsets) {
    // The last sequence is also the offset after the last record.
    const char* next_column = uses_offsets ? "offset" : "next";
    const char* last_column = uses_offsets ? "end_offset" : "last";
    ordered_json rows = ordered_json::array();
    for (const ordered_json& partition : group.at("partition_list")) {
        const auto floor = partition.at("ack_floor").get<std::uint64_t>();
        const ordered_json& lag = partition.at("lag");
        ordered_json last = field_or_null(partition, "last_seq");
        if (last.is_null() && !lag.is_null() && !is_out_of_order(field_or_null(group, "queue")))
            last = floor + lag.get<std::uint64_t>();
        const ordered_json& owner = partition.at("owner");
        rows.push_back({{"partition", partition.at("partition")},
                        {next_column, uses_offsets ? floor : floor + 1},
                        {last_column, last},
                        {"lag", lag},
                        {"in_flight", partition.at("in_flight")},
                        {"member", owner == 0 ? ordered_json() : owner}});
    }
    print_table(session.options,
                {"partition", next_column, last_column, "lag", "in_flight", "member"}, rows);
}

void print_members(const Session& session, const ordered_json& group) {
    ordered_json rows = ordered_json::array();
    for (const ordered_json& member : group.at("members"))
        rows.push_back(member_row(group, member));
    const ordered_json summary = group_row(group);
    const std::string name = displayable(as_column(summary.at("group")));
    const auto member_count = summary.at("members").get<std::size_t>();
    if (member_count == 0) {
        const ordered_json& lag = summary.at("total_lag");
        print_stderr("{} has no members now, and is {} behind; --partitions shows where\n", name,
                     lag.is_null() ? "an unknown number of messages"
                                   : counted(lag.get<std::uint64_t>(), "message"));
    } else if (member_count > rows.size()) {
        print_stderr("{} without a partition; --admin lists all members\n",
                     counted(member_count - rows.size(), "more member"));
    }
    print_table(session.options, {"member", "assignment_epoch", "ownership_epoch", "lag"}, rows);
}

}  // namespace

int groups_list(Fiber& fiber, Session& session, const GroupsList& arguments) {
    // Else a mistyped topic would pass for one that nobody reads.
    if (!arguments.topic.empty()) {
        const AdminPage topic = fetch_topic(fiber, session, arguments.topic);
        if (const auto* refusal = std::get_if<AdminRefusal>(&topic)) return report(*refusal);
    }
    if (arguments.is_kafka) return kafka_groups_list(fiber, session, arguments);
    const AdminPage groups = fetch_groups(fiber, session);
    if (const auto* refusal = std::get_if<AdminRefusal>(&groups)) return report(*refusal);
    ordered_json rows = ordered_json::array();
    for (const ordered_json& group : std::get<ordered_json>(groups)) {
        if (arguments.topic.empty() || group.at("topic") == arguments.topic)
            rows.push_back(group_row(group));
    }
    const bool is_terminal = is_for_person(session.options);
    Columns columns = {"group", "topic", is_terminal ? "total_lag" : "lag", "state"};
    if (arguments.wide)
        columns.insert(columns.end(), {"parked", "expired", is_terminal ? "lag" : "total_lag"});
    print_table(session.options, columns, rows);
    if (is_terminal) append_kafka_groups(fiber, session, arguments);
    if (arguments.wide && !rows.empty() && !session.answered_by.is_admin) {
        // Lists do not use an assumed address, which is often closed or may be another broker's.
        const AddressList& admins = session.options.admins;
        complain("parked and expired are unknown: only the admin port reports them" +
                 (admins.source == Source::ASSUMED
                      ? "; give --admin, probably " + admins.text()
                      : std::string(", and it was not reached or needs a token with --monitor")));
    }
    return EXIT_DONE;
}

int groups_describe(Fiber& fiber, Session& session, const GroupsDescribe& arguments) {
    if (arguments.by_holder || arguments.by_lease)
        return describe_holders(fiber, session, arguments);
    if (arguments.is_kafka) return kafka_groups_describe(fiber, session, arguments);
    const bool is_terminal = is_for_person(session.options);
    const bool by_partition = arguments.by_partition || arguments.uses_offsets || is_terminal;
    const AdminPage page = fetch_group(fiber, session, arguments.name, by_partition);
    const auto* refusal = std::get_if<AdminRefusal>(&page);
    const bool may_mean_kafka =
        refusal == nullptr ? is_terminal : refusal->exit_code != EXIT_UNREACHABLE;
    if (may_mean_kafka && has_kafka_group(fiber, session, arguments.name).value_or(false)) {
        if (is_terminal && refusal != nullptr && refusal->http_status == HTTP_NOT_FOUND)
            return kafka_groups_describe(fiber, session, arguments);
        complain("a Kafka group has this name: --kafka shows it");
    }
    if (refusal != nullptr) return report(*refusal);
    const ordered_json& group = std::get<ordered_json>(page);
    const ordered_json expired = field_or_null(group, "expired");
    if (expired.is_number() && expired != 0) {
        print_stderr("{} expired before {} settled {}\n",
                     counted(expired.get<std::uint64_t>(), "message"), displayable(arguments.name),
                     expired == 1 ? "it" : "them");
    }
    if (is_terminal) {
        print_table(session.options, {"group", "topic", "total_lag", "state", "members"},
                    group_row(group));
        fmt::print("\n");
    }
    if (by_partition) {
        print_cursors(session, group, arguments.uses_offsets);
    } else {
        print_members(session, group);
    }
    if (is_terminal) append_queues(session.options, ordered_json::array({group}));
    return EXIT_DONE;
}

int groups_delete(Fiber& fiber, Session& session, const GroupsDelete& arguments) {
    const char* effect =
        !arguments.is_kafka && arguments.name.ends_with(DLQ_SUFFIX)
            ? "if it reads the dead letters of that name, those that were replayed or skipped "
              "wait for a replay again"
            : "retention and purges no longer keep messages for it";
    const int confirmed = confirm_deletion(
        session, arguments.name,
        fmt::format("deletes the group {}: what it has acknowledged is forgotten, and {}",
                    arguments.name, effect),
        arguments.yes);
    if (confirmed != EXIT_DONE) return confirmed;
    return with_link(fiber, session, [&](client::Link& link) {
        if (arguments.is_kafka) return kafka_groups_delete(fiber, session, link, arguments.name);
        const Result<void> deleted = client::delete_group(fiber, session.env, link, arguments.name,
                                                          session.connect_deadline());
        if (deleted.is(ErrorCode::GROUP_EXISTS_MISMATCH)) {
            print_stderr(
                "mortarmq: {} has members: stop them first; `mortarmq groups describe {}` "
                "shows them\n",
                arguments.name, arguments.name);
            return EXIT_REFUSED;
        }
        const bool is_missing = deleted.is(ErrorCode::UNKNOWN_TOPIC);
        if (is_missing || deleted.is(ErrorCode::INVALID_TOPIC))
            suggest_kafka_option(fiber, session, arguments.name);
        if (!deleted.ok() && !is_missing) return report(deleted.error());
        const ordered_json row = {{"result", is_missing ? "not_found" : "deleted"}};
        print_table(session.options, {"result"}, row);
        return is_missing ? EXIT_REFUSED : EXIT_DONE;
    });
}

}  // namespace mortar::cli
