#include "tools/programs/cli/arguments.h"

#include <fmt/format.h>

#include <cstdio>
#include <utility>

#include "core/base/quantity.h"

namespace mortar::cli {
namespace {

constexpr const char* ROOT_EXAMPLES =
    "\nExamples:\n"
    "  mortarmq topics create orders --partitions 4\n"
    "  mortarmq produce orders < lines.txt\n"
    "  mortarmq consume orders --last 10                  look without a group\n"
    "  mortarmq consume orders --group billing            run until Ctrl-C\n"
    "  mortarmq --addr a,b,c --token-file token groups list\n"
    "\nEach command has its own --help. Tables are labeled and aligned on a terminal. Piped output "
    "is\ntab-separated with fixed columns, and --json gives JSON. A DURATION is in seconds, or has "
    "a unit, such\nas 500ms or 2m.\n"
    "Exit codes: 0 success, 2 invalid arguments or an I/O error, 3 broker unreachable, 4 refused "
    "by the broker.\n";

// Behind the examples of every command.
constexpr const char* GLOBAL_OPTIONS_NOTE =
    "\nThe options of mortarmq itself also apply: --addr, --admin, --token-file, "
    "--tls,\n--ca-file, --client-name, --connect-timeout, --json.\n"
    "`mortarmq --help` describes them and the exit codes.\n";

void add_global_options(cmdline::App& app, GlobalOptions& global) {
    const auto add_addresses = [&app](const char* name, AddressList& list, const char* text) {
        app.add_option(name, list.entries, text)
            ->type_name("HOSTS")
            ->allow_extra_args(false)
            ->take_all();
    };
    add_addresses("--addr", global.clients,
                  "client addresses of the cluster, as HOST[:PORT],HOST[:PORT]; default: "
                  "MORTARMQ_ADDR, or 127.0.0.1:7188");
    add_addresses("--admin", global.admins,
                  "admin addresses, for leader, broker and more detail in lists; default: "
                  "MORTARMQ_ADMIN, or for leader and broker the ports of --addr plus 2");
    app.add_option("--token-file", global.token_file,
                   "file that contains the client token; default: MORTARMQ_TOKEN_FILE, or the "
                   "token in MORTARMQ_TOKEN")
        ->type_name("FILE");
    app.add_flag("--tls", global.uses_tls,
                 "use TLS on the client and admin ports, and trust the system's authorities");
    app.add_option("--ca-file", global.ca_file,
                   "use TLS and trust these authorities (PEM); default: MORTARMQ_CA_FILE")
        ->type_name("FILE");
    app.add_option(
           "--client-name", global.client_name,
           "name of this client in the console and the audit log; default: MORTARMQ_CLIENT_NAME")
        ->type_name("NAME");
    add_duration(app, "--connect-timeout", global.connect_timeout, milliseconds(1), ONE_HOUR,
                 "how long to wait for a broker");
    app.add_flag("--json", global.json, "print JSON instead of columns");
    app.add_flag_function(
        "--api-version",
        [](std::int64_t) {
            std::printf("%d\n", int{wire::WIRE_VERSION});
            throw cmdline::success();
        },
        "print the version of the output format, and exit");
    app.set_version_flag("--version", "mortarmq " MORTAR_VERSION);
}

void add_completion(cmdline::App& app, Invocation& invocation) {
    cmdline::App& command = *app.add_subcommand("completion", "print a shell completion script");
    command.add_option("SHELL", invocation.shell, "shell to generate the script for")
        ->one_of({"bash", "zsh", "fish"})
        ->required();
    set_examples(command,
                 "  source <(mortarmq completion bash)          in ~/.bashrc\n"
                 "  source <(mortarmq completion zsh)           in ~/.zshrc, after compinit\n"
                 "  mortarmq completion fish | source           in ~/.config/fish/config.fish\n"
                 "\nTopics and groups come from the cluster that the command would use.\n");
}

}  // namespace

void add_commands(cmdline::App& app, Invocation& invocation) {
    app.footer(ROOT_EXAMPLES);
    app.require_subcommand(1, 1);
    app.fallthrough();
    add_global_options(app, invocation.global);
    add_topics(app, invocation);
    add_groups(app, invocation);
    add_produce(app, invocation);
    add_consume(app, invocation);
    add_dlq(app, invocation);
    add_tokens(app, invocation);
    add_backup_commands(app, invocation);
    add_cluster_commands(app, invocation);
    add_completion(app, invocation);
}

void on_parsed(cmdline::App& command, Invocation& invocation, Access access, Command run) {
    command.callback([&invocation, access, run = std::move(run)] {
        invocation.access = access;
        invocation.command = run;
    });
}

void set_examples(cmdline::App& command, const std::string& examples) {
    command.footer("\nExamples:\n" + examples + GLOBAL_OPTIONS_NOTE);
}

void add_yes(cmdline::App& command, bool& yes) {
    command.add_flag("-y,--yes", yes,
                     "skip the confirmation; required if standard input is not a terminal");
}

cmdline::Option* add_parsed(cmdline::App& command, const std::string& name, const char* type,
                            const std::function<Result<void>(const std::string&)>& take,
                            const std::string& description) {
    const auto take_or_throw = [long_name = name.substr(name.find("--")),
                                take](const std::string& text) {
        const Result<void> taken = take(text);
        if (!taken.ok()) throw cmdline::validation_error(long_name, taken.error().detail);
    };
    return command.add_text_option_function(name, take_or_throw, description)->type_name(type);
}

void add_duration(cmdline::App& command, const std::string& name, Duration& value, Duration min,
                  Duration max, const std::string& description) {
    const auto take = [&value, min, max](const std::string& text) -> Result<void> {
        const std::uint64_t ms = MORTAR_TRY(parse_duration_ms(text, 1000));
        if (std::cmp_less(ms, min.to_ms()) || std::cmp_greater(ms, max.to_ms())) {
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              fmt::format("'{}' is not in the range {} to {}", text,
                                          duration_text(min), duration_text(max)));
        }
        value = milliseconds(static_cast<std::int64_t>(ms));
        return {};
    };
    cmdline::Option* option = add_parsed(command, name, "DURATION", take, description);
    if (value != Duration{}) option->default_str(duration_text(value));
}

void add_count(cmdline::App& command, const std::string& name, std::uint64_t& count,
               const std::string& description) {
    const auto take = [&count](const std::string& text) -> Result<void> {
        count = MORTAR_TRY(parse_whole_number(text));
        return {};
    };
    add_parsed(command, name, "N", take, description);
}

cmdline::Option* add_partition(cmdline::App& command, std::optional<PartitionIndex>& partition,
                               const std::string& description) {
    const auto take = [&partition](const std::string& text) -> Result<void> {
        const std::uint64_t index = MORTAR_TRY(parse_whole_number(text));
        if (index >= wire::POSITION_COUNT_MAX)
            return make_error(ErrorCode::INVALID_ARGUMENT, "partitions are numbered 0 to 1023");
        partition = PartitionIndex(static_cast<std::uint16_t>(index));
        return {};
    };
    return add_parsed(command, "-p,--partition", "N", take, description);
}

cmdline::Option* add_position(cmdline::App& command, const std::string& name,
                              PositionOptions& position, const std::string& description) {
    const auto take_where = [&position](const std::string& text) -> Result<void> {
        position.where = text;
        return {};
    };
    const auto take_last = [&position](const std::string& text) -> Result<void> {
        position.last_count = MORTAR_TRY(parse_whole_number(text));
        return {};
    };
    cmdline::Option* where = add_parsed(
        command, name, "POSITION", take_where,
        description +
            ": earliest, latest, a sequence, offset:N, or a time such as 2h, yesterday, 14:30, "
            "'2026-03-01 14:30' or @UNIX_TIME");
    cmdline::Option* last =
        add_parsed(command, "--last", "N", take_last, "the last N messages of each partition");
    add_partition(command, position.partition, "only this partition");
    command.add_flag("--offsets", position.uses_offsets,
                     "take and print Kafka's offsets instead of sequences");
    command.add_flag("--record-time", position.uses_record_time,
                     "use the timestamps that Kafka producers gave their records, instead of the "
                     "times at which they were stored");
    return last->excludes(where);
}

}  // namespace mortar::cli
