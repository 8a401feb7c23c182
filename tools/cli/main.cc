// mortarmq: the command line for people who operate and use a broker. The commands are in tools/cli.
// Source: contract 6.
#include <fmt/format.h>

#include <cstdio>

#include "core/wire/messages.h"
#include "tools/cli/cli.h"
#include "tools/cli/completion.h"
#include "tools/cli/format.h"
#include "tools/cli/units.h"
#include "tools/common/command_line.h"
#include "tools/common/program.h"

namespace {
using namespace mortar::cli;
namespace cmdline = mortar::cmdline;

constexpr const char* EXAMPLES =
    "\nExamples:\n"
    "  mortarmq topics create orders --partitions 4\n"
    "  mortarmq produce orders < lines.txt\n"
    "  mortarmq consume orders --group billing            run until Ctrl-C\n"
    "  mortarmq --addr a:7188,b:7188,c:7188 --token-file token topics create events\n"
    "  mortarmq leader get\n"
    "\nEach command has its own --help. Output is tab-separated with fixed columns; --json gives "
    "JSON.\n"
    "Exit codes: 0 success, 2 invalid arguments or an I/O error, 3 broker unreachable, 4 refused "
    "by the broker.\n";

// Behind the examples of every command.
constexpr const char* GLOBAL_OPTIONS_NOTE =
    "\nThe options of mortarmq itself also apply: --addr, --admin, --token-file, "
    "--connect-timeout, --json.\n"
    "`mortarmq --help` describes them and the exit codes.\n";

struct Arguments {
    GlobalOptions global;
    TopicsCreate create;
    TopicsAlter alter;
    TopicsPurge purge;
    TopicsDelete remove;
    TopicsList list;
    GroupsList groups_list;
    GroupsDescribe groups_describe;
    GroupsDelete groups_delete;
    Produce produce;
    Consume consume;
    DeadLetters dead_letters;
    Top top;
    BrokerStatus status;
    std::string shell;  // of `completion`, which needs no broker
    Command command;
};

void set_examples(cmdline::App* command, const std::string& examples) {
    command->footer("\nExamples:\n" + examples + GLOBAL_OPTIONS_NOTE);
}

// CLI11 reads -1 as the largest number.
std::string check_digits(const std::string& text) {
    const bool is_number =
        !text.empty() && text.find_first_not_of("0123456789") == std::string::npos;
    return is_number ? std::string() : "not a whole number: " + text;
}

void add_global_options(cmdline::App& app, GlobalOptions& global) {
    app.add_option("--addr", global.addresses,
                   "client addresses of the cluster, as HOST:PORT,HOST:PORT; can be repeated")
        ->envname("MORTARMQ_ADDR")
        ->allow_extra_args(false)
        ->take_all()
        ->capture_default_str();
    app.add_option("--admin", global.admin,
                   "admin address of any node, used by topics list, groups, leader, broker and "
                   "top; those require it with --addr")
        ->envname("MORTARMQ_ADMIN")
        ->capture_default_str();
    app.add_option("--token-file", global.token_file, "file that contains the client token")
        ->type_name("FILE");
    app.add_option("--connect-timeout", global.connect_timeout_s,
                   "seconds to wait for a connection to a broker")
        ->range(1u, 3600u)
        ->capture_default_str();
    app.add_flag("--json", global.json, "print JSON instead of tab-separated columns");
    app.add_flag_function(
        "--api-version",
        [](std::int64_t) {
            std::printf("%d\n", int{mortar::wire::WIRE_VERSION});
            throw cmdline::success();
        },
        "print the version of the wire protocol and output format, and exit");
    app.set_version_flag("--version", "mortarmq " MORTAR_VERSION);
}

using ParseLimit = mortar::Result<std::uint64_t> (*)(std::string_view);

void add_limit(cmdline::App& command, const char* name, const char* type, ParseLimit parse,
               std::optional<std::uint64_t>& limit, const char* description) {
    const auto take = [name, parse, &limit](const std::string& text) {
        const mortar::Result<std::uint64_t> parsed = parse(text);
        if (!parsed.ok()) throw cmdline::validation_error(name, parsed.error().detail);
        limit = *parsed;
    };
    command.add_text_option_function(name, take, description)->type_name(type);
}

// --NAME and --no-NAME.
void add_switch(cmdline::App& command, const std::string& name, std::optional<bool>& value,
                const char* description) {
    // The count is negative for --NAME=false.
    cmdline::Option* on = command.add_flag_function(
        "--" + name, [&value](std::int64_t count) { value = count > 0; }, description);
    command
        .add_flag_function(
            "--no-" + name, [&value](std::int64_t count) { value = count <= 0; },
            "turn --" + name + " off")
        ->excludes(on);
}

void add_retention_options(cmdline::App& command, RetentionOptions& retention) {
    add_limit(command, "--max-age", "DURATION", parse_age_limit_ms, retention.max_age_ms,
              "remove messages older than this, such as 90s, 30m, 12h or 7d; none for no limit");
    add_limit(command, "--max-size", "SIZE", parse_size_limit, retention.max_bytes,
              "remove the oldest messages beyond this size on each node, such as 512MiB or 10GB; "
              "none for no limit");
    add_switch(command, "when-settled", retention.when_settled,
               "remove a message once every group has settled it");
    add_switch(command, "drop-unsettled", retention.drops_unsettled,
               "let --max-age and --max-size also remove messages that a group has not settled");
}

void add_alter_and_purge(cmdline::App& topics, Arguments& arguments) {
    cmdline::App* alter = topics.add_subcommand("alter", "change a topic's retention");
    alter->add_option("TOPIC", arguments.alter.name, "topic to change")->required();
    add_retention_options(*alter, arguments.alter.retention);
    alter->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return topics_alter(fiber, session, arguments.alter);
        };
    });
    set_examples(
        alter,
        "  mortarmq topics alter orders --max-age 7d --max-size 10GiB\n"
        "  mortarmq topics alter orders --max-age none --when-settled\n"
        "  mortarmq topics alter orders.dlq --max-age 30d\n"
        "\nOptions that are not given keep their value. Columns: result (altered), retention.\n");

    cmdline::App* purge = topics.add_subcommand(
        "purge", "remove a topic's messages and keep the topic and its groups");
    purge->add_option("TOPIC", arguments.purge.name, "topic to purge")->required();
    purge->add_flag("--drop-unsettled", arguments.purge.drops_unsettled,
                    "also remove messages that a group has not settled or has parked");
    purge->add_flag("--yes", arguments.purge.yes,
                    "skip the confirmation; required if standard input is not a terminal");
    purge->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return topics_purge(fiber, session, arguments.purge);
        };
    });
    set_examples(purge,
                 "  mortarmq topics purge orders             asks for confirmation\n"
                 "  mortarmq topics purge orders --drop-unsettled --yes\n"
                 "\nA topic without groups loses all its messages. Columns: result (purged), "
                 "removed, kept.\n");
}

void add_topics(cmdline::App& app, Arguments& arguments) {
    cmdline::App* topics =
        app.add_subcommand("topics", "create, alter, purge, delete and list topics");
    topics->require_subcommand(1, 1);
    set_examples(topics,
                 "  mortarmq topics create orders --partitions 4\n"
                 "  mortarmq topics list\n"
                 "  mortarmq topics delete orders\n");

    cmdline::App* create = topics->add_subcommand("create", "create a topic");
    create
        ->add_option("NAME", arguments.create.name,
                     "topic name: parts separated by dots, at most 251 bytes")
        ->required();
    create
        ->add_option("--partitions", arguments.create.partition_count,
                     "number of partitions (default: the broker's partition_default_count)")
        ->range(1, 1024);
    add_retention_options(*create, arguments.create.retention);
    create->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return topics_create(fiber, session, arguments.create);
        };
    });
    set_examples(create,
                 "  mortarmq topics create orders\n"
                 "  mortarmq topics create eu.orders --partitions 16\n"
                 "  mortarmq topics create logs --max-size 10GiB --drop-unsettled\n"
                 "\nColumns: result (created, existed or mismatch), topic_id.\n");
    add_alter_and_purge(*topics, arguments);

    cmdline::App* remove = topics->add_subcommand(
        "delete", "delete a topic with its messages, dead letters and groups");
    remove->add_option("TOPIC", arguments.remove.name, "topic to delete")->required();
    remove->add_flag("--yes", arguments.remove.yes,
                     "skip the confirmation; required if standard input is not a terminal");
    remove->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return topics_delete(fiber, session, arguments.remove);
        };
    });
    set_examples(remove,
                 "  mortarmq topics delete orders            asks for confirmation\n"
                 "  mortarmq topics delete orders --yes\n"
                 "\nColumns: result (deleted or not_found), topic_id.\n");

    cmdline::App* list = topics->add_subcommand("list", "list topics");
    list->add_flag("--all", arguments.list.all, "include the dead-letter topics (NAME.dlq)");
    list->add_flag("--wide", arguments.list.wide,
                   "add the columns size, removed, retention and held_by");
    list->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return topics_list(fiber, session, arguments.list);
        };
    });
    set_examples(list,
                 "  mortarmq topics list\n"
                 "  mortarmq topics list --all --json\n"
                 "  mortarmq --admin host:7190 topics list   query another node\n"
                 "\nColumns: name, partitions, state, created_epoch. held_by is a group that keeps "
                 "messages beyond\n"
                 "the topic's age or size limit.\n");
}

void add_groups(cmdline::App& app, Arguments& arguments) {
    cmdline::App* groups = app.add_subcommand("groups", "list, describe and delete groups");
    groups->require_subcommand(1, 1);
    set_examples(groups,
                 "  mortarmq groups list\n"
                 "  mortarmq groups describe billing\n"
                 "  mortarmq groups delete billing\n");

    cmdline::App* list = groups->add_subcommand("list", "list consumer groups and their lag");
    list->add_option("--topic", arguments.groups_list.topic, "list only the groups of this topic")
        ->type_name("TOPIC");
    list->add_flag("--wide", arguments.groups_list.wide, "add the columns parked and expired");
    list->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return groups_list(fiber, session, arguments.groups_list);
        };
    });
    set_examples(list,
                 "  mortarmq groups list\n"
                 "  mortarmq groups list --topic orders --json\n"
                 "\nColumns: group, topic, lag, state. lag is the number of unsettled messages in "
                 "the partition that has\n"
                 "the most. state is empty (no members), rebalancing or stable. Any node can be "
                 "queried; the command\n"
                 "gets consumer state from the leader.\n");

    cmdline::App* describe = groups->add_subcommand("describe", "show the members of a group");
    describe->add_option("GROUP", arguments.groups_describe.name, "group name")->required();
    describe->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return groups_describe(fiber, session, arguments.groups_describe);
        };
    });
    set_examples(describe,
                 "  mortarmq groups describe billing\n"
                 "  mortarmq groups describe billing --json    include each member's partitions\n"
                 "\nColumns: member, assignment_epoch, ownership_epoch, lag. ownership_epoch is "
                 "the highest among the\n"
                 "member's partitions, or - if it has none. lag is that of the partition that is "
                 "furthest behind.\n");

    cmdline::App* remove = groups->add_subcommand("delete", "delete a group and its position");
    remove
        ->add_option("GROUP", arguments.groups_delete.name,
                     "group to delete; it must have no members")
        ->required();
    remove->add_flag("--yes", arguments.groups_delete.yes,
                     "skip the confirmation; required if standard input is not a terminal");
    remove->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return groups_delete(fiber, session, arguments.groups_delete);
        };
    });
    set_examples(remove,
                 "  mortarmq groups delete billing           asks for confirmation\n"
                 "  mortarmq groups delete billing --yes\n"
                 "\nPrints deleted or not_found.\n");
}

void add_produce(cmdline::App& app, Arguments& arguments) {
    Produce& produce = arguments.produce;
    cmdline::App* command =
        app.add_subcommand("produce", "publish one message for each input line");
    command->add_option("TOPIC", produce.topic, "an existing topic (see `topics create`)")
        ->required();
    command->add_option("FILE", produce.files, "files to read; standard input if omitted or -");
    command->add_option("--key-sep", produce.key_separator,
                        "separator between key and value; lines without it are published without a "
                        "key and counted");
    command
        ->add_option("--ack-log", produce.ack_log,
                     "write `partition sequence line_number leader_epoch unix_ms` to this file for "
                     "each acknowledged line")
        ->type_name("FILE");
    command
        ->add_option("--outstanding", produce.outstanding_max,
                     "maximum number of unacknowledged messages")
        ->range(1u, 65536u)
        ->capture_default_str();
    command
        ->add_option("--timeout", produce.timeout_s,
                     "seconds after which an unacknowledged message fails")
        ->range(1u, 86400u)
        ->capture_default_str();
    command->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return mortar::cli::produce(fiber, session, arguments.produce);
        };
    });
    set_examples(
        command,
        "  mortarmq produce orders < lines.txt\n"
        "  mortarmq produce users --key-sep : users.txt   split each line at the first ':'\n"
        "  tail -F app.log | mortarmq produce logs --ack-log acked\n"
        "\nA summary is printed to standard error.\n");
}

void add_consume(cmdline::App& app, Arguments& arguments) {
    Consume& consume = arguments.consume;
    cmdline::App* command =
        app.add_subcommand("consume", "join a consumer group and print its messages");
    command->add_option("TOPIC", consume.topic, "an existing topic (see `topics create`)")
        ->required();
    command
        ->add_option("--group", consume.group, "group to join; it is created if it does not exist")
        ->type_name("GROUP")
        ->required();
    command->add_option("--count", consume.count, "stop after this many messages; 0 means no limit")
        ->check(check_digits);
    command
        ->add_option("--timeout", consume.timeout_s,
                     "stop after this many seconds without a message; 0 means no limit")
        ->check(check_digits);
    command->add_option("--from", consume.from, "where a new group starts")
        ->one_of({"earliest", "latest"})
        ->capture_default_str();
    command
        ->add_option("--rebalance-timeout", consume.rebalance_timeout_s,
                     "seconds that a rebalance waits for a slow reader, at most 3600")
        ->check(check_digits)
        ->range(0, 3600)
        ->capture_default_str();
    cmdline::Option* no_ack = command->add_flag(
        "--no-ack", consume.no_ack, "do not acknowledge messages, so that they are redelivered");
    command
        ->add_flag("--reject", consume.reject,
                   "reject each message, which dead-letters it (see `dlq`)")
        ->excludes(no_ack);
    command->add_option("--format", consume.format, std::string(FORMAT_HELP))
        ->capture_default_str();
    command->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return mortar::cli::consume(fiber, session, arguments.consume);
        };
    });
    set_examples(command,
                 "  mortarmq consume orders --group billing\n"
                 "  mortarmq consume orders --group billing --count 10 --format '%p %s %k %v\\n"
                 "'\n"
                 "  mortarmq consume orders --group audit --timeout 5 --json\n"
                 "\nA message is acknowledged after it is written to standard output. Ctrl-C "
                 "acknowledges the printed\n"
                 "messages and leaves the group.\n"
                 "\nA group can have up to 10 members: run the same command again, on any machine. "
                 "Partitions are divided\n"
                 "among the members and rebalanced when one joins or leaves. Members beyond the "
                 "number of partitions\n"
                 "stay idle. Each group receives every message.\n");
}

using DeadLettersCommand = int (*)(mortar::Fiber&, Session&, const DeadLetters&);

cmdline::App* add_dlq_command(cmdline::App& dlq, Arguments& arguments, const char* name,
                              const char* text, DeadLettersCommand run) {
    DeadLetters& letters = arguments.dead_letters;
    cmdline::App* command = dlq.add_subcommand(name, text);
    command->add_option("TOPIC", letters.topic, "source topic of the dead letters")->required();
    command
        ->add_option("--group", letters.group,
                     "group that tracks which dead letters were replayed (default: TOPIC.dlq); a "
                     "new group starts at the first dead letter")
        ->type_name("GROUP");
    command
        ->add_option("--timeout", letters.timeout_s,
                     "stop after this many seconds without a dead letter")
        ->range(1u, 3600u)
        ->capture_default_str();
    command->callback([&arguments, run] {
        arguments.command = [&arguments, run](mortar::Fiber& fiber, Session& session) {
            return run(fiber, session, arguments.dead_letters);
        };
    });
    return command;
}

void add_dlq(cmdline::App& app, Arguments& arguments) {
    DeadLetters& letters = arguments.dead_letters;
    cmdline::App* dlq =
        app.add_subcommand("dlq", "inspect and replay dead letters (failed or rejected messages)");
    dlq->require_subcommand(1, 1);
    set_examples(dlq,
                 "  mortarmq dlq list orders\n"
                 "  mortarmq dlq show orders 0 17\n"
                 "  mortarmq dlq replay orders\n");

    cmdline::App* list = add_dlq_command(
        *dlq, arguments, "list", "list the dead letters that have not been replayed", dlq_list);
    list->add_option("--limit", letters.limit, "maximum number of dead letters; 0 means all")
        ->check(check_digits);
    set_examples(list,
                 "  mortarmq dlq list orders\n"
                 "  mortarmq dlq list orders --limit 20 --json\n"
                 "\nColumns: partition, sequence, source_sequence, group_id, failures, reason, "
                 "last_failure_unix_ms,\n"
                 "deaths, value_bytes, key. Pass partition and sequence to `dlq show`. "
                 "source_sequence is the message's\n"
                 "position in TOPIC, reason is failed or rejected, and deaths is the number of "
                 "times that it has been\n"
                 "dead-lettered. This command is read-only.\n");

    cmdline::App* show = add_dlq_command(
        *dlq, arguments, "show", "show one dead letter with its history, key and value", dlq_show);
    show->add_option("PARTITION", letters.partition, "as printed by `dlq list`")->required();
    show->add_option("SEQUENCE", letters.sequence, "as printed by `dlq list`")
        ->check(check_digits)
        ->required();
    show->add_flag("--value", letters.value_only, "print only the original value, byte for byte");
    set_examples(show,
                 "  mortarmq dlq show orders 0 17\n"
                 "  mortarmq dlq show orders 0 17 --value > message\n"
                 "\nEach time the message was dead-lettered is one line, oldest first, with the "
                 "columns: death, partition,\n"
                 "sequence, group_id, failures, reason, first_failure_unix_ms, "
                 "last_failure_unix_ms. This command is\n"
                 "read-only.\n");

    cmdline::App* replay = add_dlq_command(
        *dlq, arguments, "replay", "republish dead letters to their source topic", dlq_replay);
    replay->add_option("--limit", letters.limit, "maximum number of dead letters; 0 means all")
        ->check(check_digits);
    set_examples(replay,
                 "  mortarmq dlq replay orders --limit 1     try one first\n"
                 "  mortarmq dlq replay orders\n"
                 "\nColumns: partition, sequence, new_partition, new_sequence.\n"
                 "\nEvery group of TOPIC receives the original message again. A dead letter is "
                 "settled only after its\n"
                 "message is committed, so an interruption loses nothing, but a message that was "
                 "committed and not yet\n"
                 "settled is published once more by the next replay. Ctrl-C finishes the messages "
                 "in flight.\n"
                 "\nA replayed message can be dead-lettered again. The fifth time it is parked "
                 "instead: it stays in TOPIC,\n"
                 "is no longer delivered to that group, and needs manual attention.\n");
}

void add_node(cmdline::App& app, Arguments& arguments) {
    cmdline::App* leader = app.add_subcommand("leader", "query the cluster's leadership");
    leader->require_subcommand(1, 1);
    cmdline::App* get = leader->add_subcommand("get", "show the current leader");
    get->callback([&arguments] { arguments.command = mortar::cli::leader_get; });
    cmdline::App* broker = app.add_subcommand("broker", "query a node");
    broker->require_subcommand(1, 1);
    cmdline::App* status = broker->add_subcommand("status", "show the status of a node");
    status->add_flag("--wide", arguments.status.wide,
                     "add the columns format, free, total and disk (ok, full or failing)");
    status->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return broker_status(fiber, session, arguments.status);
        };
    });
    for (cmdline::App* command : {leader, get}) {
        set_examples(
            command,
            "  mortarmq leader get                      leader_id is - during an election\n"
            "  mortarmq --admin host:7190 leader get    as that node sees it\n"
            "\nColumns: leader_id, leader_epoch, quorum_state (0 healthy, 1 a follower is down or "
            "lagging,\n"
            "2 read-only).\n");
    }
    for (cmdline::App* command : {broker, status}) {
        set_examples(command,
                     "  mortarmq broker status\n"
                     "  mortarmq --admin host:7190 broker status --json\n"
                     "\nColumns: node_id, uptime_s, connections, version.\n");
    }
}

void add_cluster(cmdline::App& app, Arguments& arguments) {
    cmdline::App* cluster = app.add_subcommand("cluster", "manage the whole cluster");
    cluster->require_subcommand(1, 1);
    cmdline::App* upgrade = cluster->add_subcommand(
        "upgrade", "raise the storage format; this ends rollback to release 0.1.0");
    upgrade->callback([&arguments] { arguments.command = cluster_upgrade; });
    for (cmdline::App* command : {cluster, upgrade}) {
        set_examples(command,
                     "  mortarmq cluster upgrade\n"
                     "\nRetention and purge need storage format 2. Every node must be up and run "
                     "this release. The upgrade\n"
                     "cannot be undone: release 0.1.0 cannot read the data afterwards. Running it "
                     "again changes nothing.\n"
                     "\nColumns: result (upgraded), format.\n");
    }
}

void add_top(cmdline::App& app, Arguments& arguments) {
    cmdline::App* command =
        app.add_subcommand("top", "monitor the rates and lag of topics and groups");
    command->add_option("--interval", arguments.top.interval_s, "refresh interval in seconds")
        ->range(1u, 3600u)
        ->capture_default_str();
    command->add_flag("--once", arguments.top.once,
                      "measure one interval, print the table and exit; implied by --json");
    command->add_flag("--all", arguments.top.all, "include the dead-letter topics (NAME.dlq)");
    command->callback([&arguments] {
        arguments.command = [&](mortar::Fiber& fiber, Session& session) {
            return mortar::cli::top(fiber, session, arguments.top);
        };
    });
    set_examples(command,
                 "  mortarmq top                   run until Ctrl-C\n"
                 "  mortarmq top --once --interval 10\n"
                 "\nColumns: topic, group, published_per_s, acknowledged_per_s, lag, state. There "
                 "is one line for each\n"
                 "group, with the largest lag first. state is the group's state, or stalled if it "
                 "has messages and\n"
                 "credit but nothing was delivered for 10 s.\n");
}

void add_completion(cmdline::App& app, Arguments& arguments) {
    cmdline::App* command = app.add_subcommand("completion", "print a shell completion script");
    command->add_option("SHELL", arguments.shell, "shell to generate the script for")
        ->one_of({"bash", "zsh", "fish"})
        ->required();
    set_examples(command,
                 "  source <(mortarmq completion bash)          in ~/.bashrc\n"
                 "  source <(mortarmq completion zsh)           in ~/.zshrc, after compinit\n"
                 "  mortarmq completion fish | source           in ~/.config/fish/config.fish\n"
                 "\nTopics and groups come from the broker at --admin, or MORTARMQ_ADMIN.\n");
}

// Of the server that --admin names by default it is only known that it belongs to the default --addr.
void note_unknown_admin(const cmdline::App& app, GlobalOptions& global) {
    global.admin_is_unknown =
        app.find_option("--addr")->count() > 0 && app.find_option("--admin")->count() == 0;
}

// Answers the script of a shell.
int complete(cmdline::App& app, Arguments& arguments, const std::vector<std::string>& words) {
    using Kind = Suggestions::Kind;
    constexpr int FILE_NAMES_BELONG_THERE = 1;
    Suggestions suggestions = suggest(app, words);
    if (suggestions.kind == Kind::FILES) return FILE_NAMES_BELONG_THERE;
    if (suggestions.kind == Kind::WORDS) {
        fmt::print("{}", suggestions.lines);
        return EXIT_DONE;
    }
    try {
        app.parse(suggestions.global_words);
    } catch (const cmdline::ParseError&) {
        // That there is no command yet; the options are read by then.
    }
    arguments.global.json = false;
    arguments.global.connect_timeout_s = 1;
    note_unknown_admin(app, arguments.global);
    // Without a broker there is nothing to suggest, and file names do not belong there either.
    (void)run_command(arguments.global, [&](mortar::Fiber& fiber, Session& session) {
        return suggestions.kind == Kind::TOPICS
                   ? topics_list(fiber, session, arguments.list)
                   : groups_list(fiber, session, arguments.groups_list);
    });
    return EXIT_DONE;
}

// The command that the words led to so far.
const cmdline::App* deepest_command(const cmdline::App& app) {
    const cmdline::App* command = &app;
    while (const cmdline::App* sub = command->given_subcommand())
        command = sub;
    return command;
}

// Of the words that belong to nothing the first, with what could stand there; CLI11 names what it misses instead.
std::string explain_word(const cmdline::App& app, const std::string& word) {
    const cmdline::App* command = deepest_command(app);
    if (word.starts_with("-")) return fmt::format("unknown option {}", word);
    std::string known;
    for (const auto& sub : command->subcommands()) {
        known += (known.empty() ? "" : ", ") + sub->get_name();
    }
    if (known.empty()) return fmt::format("{} takes no '{}'", command->get_name(), word);
    const std::string owner = command == &app ? "mortarmq" : "mortarmq " + command->get_name();
    return fmt::format("unknown command '{}'; {} knows: {}", word, owner, known);
}

int refuse(const std::string& why) {
    fmt::print(stderr, "mortarmq: {}; --help shows examples\n", why);
    return EXIT_ARGUMENTS;
}

}  // namespace

int main(int argc, char** argv) {
    mortar::open_standard_files();
    Arguments arguments;
    cmdline::App app("mortarmq: the MortarMQ command-line client");
    app.footer(EXAMPLES);
    app.require_subcommand(1, 1);
    app.fallthrough();
    add_global_options(app, arguments.global);
    add_topics(app, arguments);
    add_groups(app, arguments);
    add_produce(app, arguments);
    add_consume(app, arguments);
    add_dlq(app, arguments);
    add_node(app, arguments);
    add_cluster(app, arguments);
    add_top(app, arguments);
    add_completion(app, arguments);
    const auto finish = [](int exit_code) {
        return mortar::finish_output("mortarmq", exit_code, EXIT_ARGUMENTS);
    };
    if (argc > 1 && std::string_view(argv[1]) == COMPLETE_COMMAND)
        return finish(complete(app, arguments, {argv + 2, argv + argc}));
    try {
        app.parse(argc, argv);
    } catch (const cmdline::ParseError& error) {
        const std::vector<std::string> unknown = app.remaining();
        if (!unknown.empty()) return refuse(explain_word(app, unknown.front()));
        if (error.exit_code != 0) return refuse(error.what());
        app.exit(error);
        return finish(EXIT_DONE);
    }
    if (!arguments.shell.empty()) {
        fmt::print("{}", completion_script(arguments.shell));
        return finish(EXIT_DONE);
    }
    note_unknown_admin(app, arguments.global);
    return run_command(arguments.global, arguments.command);
}
