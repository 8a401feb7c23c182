// topics: create and delete, over the wire.
#include <fmt/format.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "core/client/admin.h"
#include "core/client/queries.h"
#include "core/meta/catalog.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/table.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {

namespace {

void print_result(const Session& session, const std::string& result, std::uint32_t topic_id) {
    print_table(session.options, {"result", "topic_id"},
                {{"result", result}, {"topic_id", topic_id}});
}

// The policy is a second request, which can fail after the topic was created.
int set_first_policy(Fiber& fiber, Session& session, client::Link& link,
                     const TopicsCreate& arguments, const TopicSettings& settings,
                     const client::TopicInfo& topic) {
    print_result(session, "created", topic.topic_id.value);
    if (arguments.settings.compacts == true || !settings.empty()) {
        const Result<void> configured =
            client::configure(fiber, session.env, link, arguments.name, arguments.settings.compacts,
                              settings, session.connect_deadline());
        if (!configured.ok()) {
            const int exit_code = report(configured.error());
            print_stderr(
                "mortarmq: {0} was created, but its options may not be set; set them with "
                "`mortarmq topics alter {0}`\n",
                arguments.name);
            return exit_code;
        }
    }
    const RetentionPolicy policy = arguments.retention.applied_to({});
    if (policy.keeps_everything()) return EXIT_DONE;
    const Result<wire::ManageResult> altered =
        client::manage(fiber, session.env, link, arguments.name,
                       {wire::ManageAction::ALTER, arguments.retention.fields(), policy},
                       session.connect_deadline());
    if (altered.ok()) {
        warn_of_small_limit(policy, topic.partition_count);
        return EXIT_DONE;
    }
    const int exit_code = report(altered.error());
    print_stderr("mortarmq: {0} was created, but {1}; set it with `mortarmq topics alter {0}`\n",
                 arguments.name,
                 altered.is(ErrorCode::UPGRADE_REQUIRED) ? "without retention"
                                                         : "its retention may not be set");
    return exit_code;
}

// How an existing topic differs from the options, or empty.
std::string find_difference(const wire::TopicDescription& topic, std::optional<bool> compacts,
                            const TopicSettings& wanted) {
    if (compacts && *compacts != cleanup_policy(topic.settings).compacts)
        return *compacts ? "without compaction" : "with compaction";
    for (const auto& [name, value] : wanted) {
        const auto found = topic.settings.find(name);
        if (found == topic.settings.end()) {
            if (!value.empty()) return "without the setting " + name;
        } else if (found->second != value) {
            return fmt::format("with {}={}", name, found->second);
        }
    }
    return {};
}

// `create` never changes an existing topic: a policy could remove messages that somebody relies on.
int compare_policy(Fiber& fiber, Session& session, client::Link& link,
                   const TopicsCreate& arguments, const TopicSettings& settings, TopicId topic_id) {
    RetentionPolicy present;
    if (arguments.retention.fields() != 0) {
        const Result<wire::ManageResult> found =
            client::manage(fiber, session.env, link, arguments.name, {wire::ManageAction::DESCRIBE},
                           session.connect_deadline());
        // An older broker keeps everything.
        if (!found.ok() && !found.is(ErrorCode::UPGRADE_REQUIRED)) return report(found.error());
        if (found.ok()) present = found->policy;
    }
    std::string difference;
    if (arguments.retention.applied_to(present) != present) {
        difference = "with retention " + policy_text(present);
    } else if (!arguments.settings.is_empty()) {
        const Result<wire::TopicDescription> topic = client::describe_topic(
            fiber, {session.env, link, session.connect_deadline()}, arguments.name);
        if (!topic.ok()) return report(topic.error());
        difference = find_difference(*topic, arguments.settings.compacts, settings);
    }
    const bool matches = difference.empty();
    print_result(session, matches ? "existed" : "mismatch", topic_id.value);
    if (matches) return EXIT_DONE;
    print_stderr(
        "mortarmq: {0} exists {1}, and was not changed; `mortarmq topics "
        "alter {0}` changes it\n",
        arguments.name, displayable(difference));
    return EXIT_REFUSED;
}

}  // namespace

int topics_create(Fiber& fiber, Session& session, const TopicsCreate& arguments) {
    if (drops_without_limit(arguments.retention.applied_to({}))) {
        print_stderr("mortarmq: --drop-unsettled needs --max-age or --max-size\n");
        return EXIT_ARGUMENTS;
    }
    if (const Result<void> valid = arguments.settings.check_uploads({}, arguments.retention);
        !valid.ok())
        return report(valid.error());
    return with_link(fiber, session, [&](client::Link& link) {
        const MonoTime deadline = session.connect_deadline();
        Result<client::TopicInfo> created = client::create_topic(
            fiber, session.env, link, arguments.name, arguments.partition_count, deadline);
        if (created.ok()) {
            const Result<TopicSettings> settings =
                arguments.settings.parse(created->partition_count);
            if (!settings.ok()) return report(settings.error());
            return created->existed
                       ? compare_policy(fiber, session, link, arguments, *settings,
                                        created->topic_id)
                       : set_first_policy(fiber, session, link, arguments, *settings, *created);
        }
        if (created.is(ErrorCode::TOPIC_EXISTS_MISMATCH)) {
            Result<client::TopicInfo> found =
                client::lookup_topic(fiber, session.env, link, arguments.name, deadline);
            if (found.ok()) print_result(session, "mismatch", found->topic_id.value);
        }
        return report(created.error());
    });
}

int topics_delete(Fiber& fiber, Session& session, const TopicsDelete& arguments) {
    const int confirmed = confirm_deletion(
        session, arguments.name,
        fmt::format("deletes {0} with all its messages, its dead letters ({0}{1}) and its groups",
                    arguments.name, DLQ_SUFFIX),
        arguments.yes);
    if (confirmed != EXIT_DONE) return confirmed;
    return with_link(fiber, session, [&](client::Link& link) {
        Result<client::TopicInfo> deleted = client::delete_topic(
            fiber, session.env, link, arguments.name, session.connect_deadline());
        if (deleted.ok()) {
            print_result(session, "deleted", deleted->topic_id.value);
            return EXIT_DONE;
        }
        if (!deleted.is(ErrorCode::UNKNOWN_TOPIC)) return report(deleted.error());
        print_result(session, "not_found", 0);
        return EXIT_REFUSED;
    });
}

}  // namespace mortar::cli
