// The command tree of `mortarmq`: what parsing fills in, and the helpers that the arguments_*.cc files share.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "tools/programs/cli/cli.h"
#include "tools/programs/common/command_line.h"

namespace mortar::cli {

// What the command line asked for. The command owns its own arguments.
struct Invocation {
    GlobalOptions global;
    Access access = Access::QUERY;
    Command command;
    std::string shell;  // of `completion`, which needs no broker
};

void add_commands(cmdline::App& app, Invocation& invocation);

void add_topics(cmdline::App& app, Invocation& invocation);
void add_groups(cmdline::App& app, Invocation& invocation);
void add_produce(cmdline::App& app, Invocation& invocation);
void add_consume(cmdline::App& app, Invocation& invocation);
void add_dlq(cmdline::App& app, Invocation& invocation);
void add_tokens(cmdline::App& app, Invocation& invocation);
void add_backup_commands(cmdline::App& app, Invocation& invocation);
void add_cluster_commands(cmdline::App& app, Invocation& invocation);

void on_parsed(cmdline::App& command, Invocation& invocation, Access access, Command run);

// Makes `run` the command's action, and returns the arguments for its options to fill in.
template <class Arguments>
Arguments& bind_command(cmdline::App& command, Invocation& invocation, Access access,
                        int (*run)(Fiber&, Session&, const Arguments&)) {
    const auto arguments = std::make_shared<Arguments>();
    on_parsed(command, invocation, access, [arguments, run](Fiber& fiber, Session& session) {
        return run(fiber, session, *arguments);
    });
    return *arguments;
}

void set_examples(cmdline::App& command, const std::string& examples);
void add_yes(cmdline::App& command, bool& yes);
// An error of `take` refuses the value.
cmdline::Option* add_parsed(cmdline::App& command, const std::string& name, const char* type,
                            const std::function<Result<void>(const std::string&)>& take,
                            const std::string& description);
// Seconds unless it has a unit.
void add_duration(cmdline::App& command, const std::string& name, Duration& value, Duration min,
                  Duration max, const std::string& description);
void add_count(cmdline::App& command, const std::string& name, std::uint64_t& count,
               const std::string& description);
cmdline::Option* add_partition(cmdline::App& command, std::optional<PartitionIndex>& partition,
                               const std::string& description);
// `name`, --last, --partition, --offsets and --record-time. Returns --last.
cmdline::Option* add_position(cmdline::App& command, const std::string& name,
                              PositionOptions& position, const std::string& description);

inline constexpr Duration ONE_HOUR = seconds(3600);

}  // namespace mortar::cli
