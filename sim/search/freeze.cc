#include "sim/search/freeze.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "io-sim/stack_pool.h"
#include "sim/base/say.h"
#include "sim/handler/seed_mark.h"
#include "sim/search/sweep_result.h"

namespace mortar::sim {

Result<SeedFile> freeze(const SeedFile& file, std::uint64_t tries) {
    HeapStackPool stacks;
    SeedFile frozen = file;
    RunOptions& run = frozen.options;
    if (run.nemesis != "none") frozen.drawn_from = run.nemesis;
    for (std::uint64_t tried = 0; tried < tries; ++tried) {
        const RunReport report = run_seed(run, stacks);
        if (report.exit_code != EXIT_CLEAN && report.exit_code != EXIT_VACUOUS)
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "this run fails: " + reproduce_line("sim", run));
        const auto is_reached = [&report](const std::string& name) {
            return report.rare.contains(name);
        };
        if (report.exit_code == EXIT_CLEAN && std::ranges::all_of(file.rare_events, is_reached)) {
            run.nemesis = "none";
            run.script = report.schedule;
            return frozen;
        }
        ++run.seed;
        // Faults that were written by hand or by the minimizer stay, and only the timing around them changes.
        if (frozen.drawn_from.empty()) continue;
        run.nemesis = frozen.drawn_from;
        run.script.clear();
    }
    return make_error(ErrorCode::NOT_FOUND,
                      fmt::format("none of {} seeds reaches its rare events; raise --tries, or "
                                  "change its pins or its drawn-from line",
                                  tries));
}

int freeze_files(const std::vector<std::string>& paths, std::uint64_t tries) {
    int worst = EXIT_CLEAN;
    const auto fail = [&worst](int exit_code, const std::string& why) {
        fmt::print(stderr, "sim: {}\n", why);
        worst = worst == EXIT_VIOLATION ? worst : exit_code;
    };
    for (const std::string& path : paths) {
        const Result<SeedFile> file = read_seed_file_for(path, nullptr);
        if (!file.ok()) {
            fail(EXIT_ARGUMENTS, file.error().detail);
            continue;
        }
        const Result<SeedFile> frozen = freeze(*file, tries);
        if (!frozen.ok()) {
            fail(frozen.is(ErrorCode::NOT_FOUND) ? EXIT_VACUOUS : EXIT_VIOLATION,
                 path + ": " + frozen.error().detail);
            continue;
        }
        const Result<void> written = write_result(path, format_seed_file(*frozen));
        if (!written.ok()) {
            fail(EXIT_HARNESS, written.error().detail);
            continue;
        }
        say("{}: {} seed {}, {} faults\n", path,
            frozen->options.seed == file->options.seed ? "kept" : "new", frozen->options.seed,
            frozen->options.script.size());
        std::fflush(stdout);
    }
    return worst;
}

}  // namespace mortar::sim
