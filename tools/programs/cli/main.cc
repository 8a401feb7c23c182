// mortarmq: the command line for people who operate and use a broker. The commands are in tools/programs/cli.
// Source: contract 6.
#include <fmt/format.h>

#include <cstdio>

#include "tools/programs/cli/arguments.h"
#include "tools/programs/cli/completion.h"
#include "tools/programs/cli/local_command.h"
#include "tools/programs/cli/words.h"
#include "tools/programs/common/program.h"

namespace {
using namespace mortar::cli;
namespace cmdline = mortar::cmdline;

// Answers the script of a shell.
int complete(cmdline::App& app, Invocation& invocation, const std::vector<std::string>& words) {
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
    invocation.global.json = false;
    invocation.global.connect_timeout = mortar::seconds(1);
    // Without a broker there is nothing to suggest, and file names do not belong there either.
    (void)run_command(invocation.global, Access::QUERY,
                      [&](mortar::Fiber& fiber, Session& session) {
                          return suggestions.kind == Kind::TOPICS ? topics_list(fiber, session, {})
                                                                  : groups_list(fiber, session, {});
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
    if (word.starts_with("-"))
        return fmt::format(
            "unknown option {} (if an earlier release had it, see the upgrade steps in the change "
            "log)",
            word);
    std::string known;
    for (const auto& sub : command->subcommands()) {
        known += (known.empty() ? "" : ", ") + sub->get_name();
    }
    if (known.empty()) return fmt::format("{} takes no '{}'", command->get_name(), word);
    const std::string owner = command == &app ? "mortarmq" : "mortarmq " + command->get_name();
    return fmt::format("unknown command '{}'; {} knows: {}", word, owner, known);
}

int refuse_usage(const std::string& why) {
    return refuse(why + "; --help shows examples");
}

}  // namespace

int main(int argc, char** argv) {
    mortar::open_standard_files();
    Invocation invocation;
    cmdline::App app("mortarmq: the MortarMQ command-line client", "mortarmq");
    add_commands(app, invocation);
    const auto finish = [](int exit_code) {
        return mortar::finish_output("mortarmq", exit_code, EXIT_ARGUMENTS);
    };
    if (argc > 1 && std::string_view(argv[1]) == COMPLETE_COMMAND)
        return finish(complete(app, invocation, {argv + 2, argv + argc}));
    try {
        app.parse(canonical_words(app, {argv + 1, argv + argc}));
    } catch (const cmdline::ParseError& error) {
        const std::vector<std::string> unknown = app.remaining();
        if (!unknown.empty()) return refuse_usage(explain_word(app, unknown.front()));
        if (error.exit_code != 0) return refuse_usage(error.what());
        app.exit(error);
        return finish(EXIT_DONE);
    }
    if (!invocation.shell.empty()) {
        fmt::print("{}", completion_script(invocation.shell));
        return finish(EXIT_DONE);
    }
    if (const auto* local = invocation.command.target<LocalCommand>())
        return finish(local->run(invocation.global));
    return run_command(invocation.global, invocation.access, invocation.command);
}
