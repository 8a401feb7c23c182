// sim: runs the command that the simulator's arguments name.
#include <fmt/format.h>

#include <cstdio>
#include <filesystem>
#include <optional>

#include "io-sim/stack_pool.h"
#include "sim/base/say.h"
#include "sim/cli/list.h"
#include "sim/cli/run_commands.h"
#include "sim/handler/seed_mark.h"
#include "sim/search/freeze.h"
#include "tools/programs/sim/arguments.h"

namespace mortar::sim {
namespace {

// For scripts that compare runs of different processes and builds.
int hashes(const RunOptions& options, std::uint64_t first_seed, std::uint64_t last_seed) {
    HeapStackPool stacks;
    int worst = EXIT_CLEAN;
    for (std::uint64_t i = 0; i <= last_seed - first_seed; ++i) {
        RunOptions run = options;
        run.seed = first_seed + i;
        const RunReport report = run_seed(run, stacks);
        say("{} {:016x}\n", run.seed, report.trace_hash);
        worst = std::max(worst, report.exit_code);
    }
    return worst;
}

int list(const std::string& section) {
    const std::string text = list_text(section);
    say("{}", text);
    if (!text.empty()) return EXIT_CLEAN;
    fmt::print(stderr, "sim: there is no list of '{}'\n", section);
    return EXIT_ARGUMENTS;
}

int minimize_seed_file(const Arguments& args) {
    const Result<SeedFile> file = read_seed_file_for(args.paths.front(), args.run.scenario);
    if (file.ok() && args.paths.size() == 1)
        return minimize_to_file(file->options, args.limits, args.minimized_path,
                                args.shown.program);
    fmt::print(stderr, "sim: {}\n",
               file.ok() ? "--minimize takes one .seed file" : file.error().detail);
    return EXIT_ARGUMENTS;
}

int sweep_and_minimize(const Arguments& args) {
    const std::string& failures = args.sweep.save_failures;
    std::error_code failed;
    if (!failures.empty()) std::filesystem::create_directories(failures, failed);
    if (failed) {
        fmt::print(stderr, "sim: cannot create the directory {}: {}\n", failures, failed.message());
        return EXIT_ARGUMENTS;
    }
    const SweepVerdict verdict = sweep(args.sweep);
    if (args.minimizes_failures && !failures.empty() && !verdict.was_interrupted)
        minimize_folder(failures, args.limits, args.shown.program, args.run.scenario);
    return verdict.exit_code;
}

int main_with(int argc, char** argv) {
    Arguments args;
    if (const std::optional<int> exit_code = parse_arguments(argc, argv, args)) return *exit_code;
    switch (args.command) {
        case Command::RUN:
            if (args.minimized_path.empty()) return run_once(args.run, args.twice, args.shown);
            return minimize_to_file(args.run, args.limits, args.minimized_path, args.shown.program);
        case Command::REPLAY:
            if (!args.minimized_path.empty()) return minimize_seed_file(args);
            return replay(args.paths, args.run, args.expects_rare, args.shown);
        case Command::SWEEP:
            return sweep_and_minimize(args);
        case Command::SERVE:
            return serve(args.run, args.serve, args.shown);
        case Command::CRASHPOINTS:
            return crashpoints(args.crash);
        case Command::FREEZE:
            return freeze_files(args.paths, args.freeze_tries);
        case Command::HASHES:
            return hashes(args.run, args.sweep.first_seed, args.sweep.last_seed);
        case Command::BENCH:
            return bench(args.bench);
        case Command::LIST:
            return list(args.section);
    }
    return EXIT_HARNESS;
}

}  // namespace
}  // namespace mortar::sim

int main(int argc, char** argv) {
    const int exit_code = mortar::sim::main_with(argc, argv);
    const bool was_lost = std::ferror(stdout) != 0;
    if (std::fflush(stdout) == 0 && !was_lost) return exit_code;
    fmt::print(stderr, "sim: cannot write to the standard output\n");
    return mortar::sim::EXIT_HARNESS;
}
