// sim: the deterministic simulator's command line.
#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <thread>

#include "core/base/quantity.h"
#include "io-sim/stack_pool.h"
#include "sim/cli/bench.h"
#include "sim/cli/list.h"
#include "sim/cli/run_commands.h"
#include "sim/cli/say.h"
#include "sim/handler/handler_scenario.h"
#include "sim/handler/seed_mark.h"
#include "sim/run/params.h"
#include "sim/run/run.h"
#include "sim/run/seed_file.h"
#include "sim/search/crashpoints.h"
#include "sim/search/freeze.h"
#include "sim/search/minimize.h"
#include "sim/search/sweep.h"
#include "sim/serve/serve.h"
#include "sim/trace/show.h"
#include "tools/common/command_line.h"

namespace mortar::sim {
namespace {

constexpr const char* EXAMPLES = R"(
exit codes: 0 clean, 1 violation, 2 bad arguments, 3 too little coverage, 4 non-determinism, 5 harness or output failure;
  after SIGINT or SIGTERM a sweep prints its summary and exits with 130 or 143, or with 1 if a seed had failed

examples:
  sim --seed 7                               one run of three brokers, with fault families that the seed selects
  sim --seed 7 --nemesis partition           only network partitions
  sim --seed 7 --nodes 1                     a single broker
  sim --seed 7 --verbose                     also print the parameters, checkers and rare events
  sim --seed 7 --log                         also print the logs of brokers and clients
  sim --seed 7 --set partitions=1            pin one random parameter
  sim --seed 7 --html run.html               write a timeline to open in a browser
  sim --seed 7 --trace run.jsonl             write every event as a JSON line
  sim --seed 7 --set wide=1                  also randomize the node count, network and duration
  sim sweep --seeds 1..1000                  run many seeds on all CPU cores
  sim sweep --for 10m                        run seeds for ten minutes
  sim sweep --seeds 1..20000 --shard 1/4 --state sweep.txt --junit sweep.xml --json sweep.json
  sim --seed 7 --minimize                    minimize a failing seed and write it to 7.seed
  sim --seed 7 --minimize small.seed --for 30s
  sim replay seeds/*.seed                    replay the regression seeds
  sim replay a.seed --minimize small.seed    minimize a seed file
  sim --seed 7 --handler ./worker --check ./check    test your own message handler
  sim sweep --seeds 1..100 --handler ./worker --check ./check --save-failures failures --minimize
  sim serve --seed 7 --nemesis kill --port 0  offer the cluster to real clients; the seed fixes only the fault plan
  sim freeze seeds/a.seed                    record its faults; find a new seed if it misses its rare events
  sim crashpoints                            crash a scripted scenario at every disk operation
  sim crashpoints --nodes 3 --every 20       the same for three brokers, with an election and a catch-up
  sim hashes --seeds 1..20                   print "seed trace_hash" lines, to compare builds
  sim bench                                  measure simulated seconds, steps and seeds per second
  sim list                                   describe nemeses, workload, parameters, checkers and rare events
)";

constexpr std::uint64_t SPAN_S_MAX = 3'600'000'000;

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

// "1..1000"
bool parse_range(const std::string& text, std::uint64_t& first, std::uint64_t& last) {
    const std::size_t dots = text.find("..");
    if (dots == std::string::npos) return false;
    const auto low = parse_number(std::string_view(text).substr(0, dots));
    const auto high = parse_number(std::string_view(text).substr(dots + 2));
    if (!low || !high || *low > *high || *high - *low >= SWEEP_SEEDS_MAX) return false;
    first = *low;
    last = *high;
    return true;
}

// "1/4": the first of four
bool parse_shard(const std::string& text, SweepOptions& options) {
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos) return false;
    const auto index = parse_number(std::string_view(text).substr(0, slash));
    const auto count = parse_number(std::string_view(text).substr(slash + 1));
    if (!index || !count || *index < 1 || *index > *count) return false;
    options.shard_index = *index - 1;
    options.shard_count = *count;
    return true;
}

// "90s", "10m", "2h"; 0 when it is none.
std::uint64_t parse_span_s(const std::string& text) {
    const Result<std::uint64_t> ms = parse_duration_ms(text);
    return ms.ok() && *ms % 1000 == 0 && *ms / 1000 <= SPAN_S_MAX ? *ms / 1000 : 0;
}

// A duration from 1 ms to an hour.
cmdline::Option* add_duration(cmdline::App& to, const std::string& name,
                              const std::function<void(Duration)>& take,
                              const std::string& description) {
    const auto parse = [name, take](const std::string& text) {
        const Result<std::uint64_t> ms = parse_duration_ms(text);
        if (!ms.ok()) throw cmdline::validation_error(name, ms.error().detail);
        if (*ms == 0 || *ms > 3'600'000)
            throw cmdline::validation_error(name, "must be from 1ms to 1h");
        take(milliseconds(static_cast<std::int64_t>(*ms)));
    };
    return to.add_text_option_function(name, parse, description);
}

cmdline::Option* add_handler_options(cmdline::App& to, HandlerOptions& options) {
    const auto not_empty = [](const std::string& text) { return text.empty() ? "is empty" : ""; };
    cmdline::Option* handler =
        to.add_option("--handler", options.handler_command,
                      "shell command that reads each message as a JSON line and prints ack, retry, "
                      "reject or step; it replaces the built-in workload")
            ->check(not_empty);
    to.add_option("--check", options.check_command,
                  "shell command that judges what the handler left in $MORTARMQ_SIM_STATE; exit "
                  "status 0 passes")
        ->check(not_empty)
        ->needs(handler);
    to.add_option(
          "--messages", options.messages_file,
          "JSON lines with key, value and headers for the handler (default: 20 numbered messages)")
        ->check(not_empty)
        ->needs(handler);
    add_duration(
        to, "--handler-timeout",
        [&options](Duration timeout) {
            options.timeout = std::chrono::milliseconds(timeout.to_ms());
        },
        "real time allowed for each response, and for the check (default: 10s)")
        ->needs(handler);
    return handler;
}

void add_serve_options(cmdline::App& to, ServeOptions& options) {
    to.add_option("--port", options.first_port,
                  "the first of three consecutive ports on 127.0.0.1; 0 takes free ports")
        ->range(0, 65'533)
        ->capture_default_str();
    add_duration(
        to, "--faults-for", [&options](Duration duration) { options.faults_duration = duration; },
        "inject faults for this long, then serve without them (default: 1m)");
    add_duration(
        to, "--for", [&options](Duration duration) { options.duration = duration; },
        "end after this long, if no SIGINT or SIGTERM comes first (default and limit: 1h)");
}

Result<void> parse_pins(const std::vector<std::string>& texts, RunOptions& options) {
    for (const std::string& text : texts) {
        const std::size_t equals = text.find('=');
        const auto value = equals == std::string::npos
                               ? std::nullopt
                               : parse_number(std::string_view(text).substr(equals + 1));
        if (!value) {
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "'" + text + "' is not name=number with a name from sim list");
        }
        MORTAR_TRY(Params::check_pin(text.substr(0, equals), *value));
        options.pins[text.substr(0, equals)] = *value;
    }
    return {};
}

int main_with(int argc, char** argv) {
    cmdline::App app{
        "sim: runs a simulated cluster under seeded faults and checks the broker's guarantees"};
    app.footer(EXAMPLES);
    app.set_version_flag("--version", "sim " MORTAR_VERSION);
    RunOptions run;
    bool twice = false;
    std::vector<std::string> pins;
    // CLI11 reads -1 as the largest number.
    const auto check_number = [](const std::string& text) {
        return parse_number(text) ? std::string() : "not a number from 0 to 2^64 - 1: " + text;
    };
    std::string seed = "1";
    app.add_option("--seed", seed, "the seed that determines the whole run")
        ->check(check_number)
        ->capture_default_str();
    app.add_option("--nemesis", run.nemesis,
                   "comma-separated fault families (see sim list), all, swarm, or none");
    app.add_option("--set", pins, "pin a random parameter: name=value (see sim list)");
    std::uint64_t nodes = 0;
    const auto add_nodes = [&nodes](cmdline::App& to) {
        to.add_option("--nodes", nodes, "brokers in a run: 3 (the default) or 1")->one_of({1, 3});
    };
    add_nodes(app);
    ReportOptions shown;
    shown.program = argv[0];
    app.add_flag("--verbose", shown.is_verbose,
                 "also print the parameters, and counts for each checker and rare event");
    app.add_flag("--log", run.log, "print the log lines of all nodes");
    app.add_flag("--twice", twice, "run twice and compare the trace hashes");
    ShowFiles& files = shown.files;
    const auto add_files = [&files](cmdline::App& to) {
        to.add_option("--trace", files.trace,
                      "write each event as a JSON line to this file, or to -");
        to.add_option("--html", files.page, "write a page that shows the run to this file");
    };
    add_files(app);
    HandlerOptions handler;
    const auto add_single_run_handler = [&handler](cmdline::App& to) {
        cmdline::Option* command = add_handler_options(to, handler);
        to.add_flag("--keep-state", handler.keeps_state,
                    "keep the handler's state directory and print its path")
            ->needs(command);
    };
    add_single_run_handler(app);
    bool lists = false;
    app.add_flag("--list", lists, "the same as sim list");

    std::string minimized_path;
    const cmdline::Option* minimizing =
        app.add_option("--minimize", minimized_path,
                       "shrink a failing run and write it as a .seed file (default: N.seed)")
            ->expected(0, 1);
    const auto check_span = [](const std::string& text) {
        return parse_span_s(text) != 0 ? std::string() : "not a time like 90s, 10m, 2h: " + text;
    };
    std::string minimize_for = "2m";
    app.add_option("--for", minimize_for,
                   "time limit for --minimize, which then writes its best result")
        ->check(check_span)
        ->capture_default_str();

    SweepOptions sweeping;
    sweeping.jobs = std::max(1u, std::thread::hardware_concurrency());
    std::string seeds = "1..1000";
    std::string shard = "1/1";
    cmdline::App* sweep_app = app.add_subcommand("sweep", "run many seeds");
    const cmdline::Option* seeds_given =
        sweep_app->add_option("--seeds", seeds, "A..B, both included")->capture_default_str();
    std::string budget;
    sweep_app
        ->add_option("--for", budget,
                     "time limit, such as 90s, 10m or 2h; without --seeds, start at seed 1")
        ->check([](const std::string& text) {
            return parse_span_s(text) != 0 ? std::string()
                                           : "not a time like 90s, 10m, 2h: " + text;
        });
    sweep_app->add_option("--jobs", sweeping.jobs, "worker processes (default: all CPU cores)")
        ->range(1, 256);
    sweep_app->add_option("--shard", shard, "i/n: the i-th of n parts")->capture_default_str();
    sweep_app->add_option("--state", sweeping.state_file,
                          "record finished seeds in this file, and resume from it");
    sweep_app->add_option("--save-failures", sweeping.save_failures,
                          "write a .seed file for each kind of failure to this directory");
    const cmdline::Option* stop_after =
        sweep_app
            ->add_option(
                "--stop-after", sweeping.stop_after_failures,
                "stop after this many failures (default: 10, or 1 with --handler); 0 = never")
            ->check(check_number);
    sweep_app
        ->add_option("--twice-every", sweeping.check_twice_every,
                     "run every n-th seed twice; 0 = never")
        ->check(check_number);
    sweep_app->add_option("--json", sweeping.json_file, "write the result as JSON to this file");
    sweep_app->add_option("--junit", sweeping.junit_file,
                          "write the result as JUnit XML to this file");
    sweep_app->add_flag("--verbose", sweeping.is_verbose,
                        "print counts for each fault, checker and rare event");
    sweep_app->add_flag(
        "--expect-rare", sweeping.expects_rare,
        "fail if a required rare event never occurred (the default from 5,000 seeds)");
    bool minimizes_failures = false;
    sweep_app->add_flag("--minimize", minimizes_failures,
                        "with --save-failures: minimize one failure of each kind at the end");
    sweep_app->add_option("--nemesis", run.nemesis, "as for one run");
    sweep_app->add_option("--set", pins, "as for one run");
    add_nodes(*sweep_app);
    add_handler_options(*sweep_app, handler);

    ServeOptions serving;
    cmdline::App* serve_app = app.add_subcommand(
        "serve", "offer the simulated cluster to real clients on loopback ports, in real time");
    serve_app->add_option("--seed", seed, "fixes only the fault plan, not the whole run")
        ->check(check_number);
    serve_app->add_option("--nemesis", run.nemesis, "as for one run");
    serve_app->add_option("--set", pins, "as for one run");
    add_nodes(*serve_app);
    add_serve_options(*serve_app, serving);
    serve_app->add_option("--html", files.page,
                          "write the page of the run to this file (default: serve.html)");
    serve_app->add_option("--trace", files.trace, "write each event as a JSON line to this file");
    serve_app->add_flag("--verbose", shown.is_verbose, "as for one run");
    serve_app->add_flag("--log", run.log, "as for one run");

    CrashpointOptions crash;
    cmdline::App* crash_app =
        app.add_subcommand("crashpoints", "crash a scripted scenario at every disk operation");
    crash_app
        ->add_option(
            "--nodes", crash.nodes,
            "brokers of the scenario: 1, or 3 with an election and a follower that catches "
            "up, each of them crashed in turn")
        ->one_of({1, 3})
        ->capture_default_str();
    crash_app
        ->add_option("--images", crash.images_per_point,
                     "distinct power-loss images tried at a point")
        ->range(0, 1'000'000)
        ->capture_default_str();
    crash_app->add_option("--every", crash.every, "take only each n-th operation")
        ->range(1, 1'000'000)
        ->capture_default_str();
    crash_app->add_option(
        "--drop-sync", crash.drop_sync,
        "skip the sync calls of this site (see --list-syncs), which must fail the run");
    crash.jobs = sweeping.jobs;
    crash_app->add_option("--jobs", crash.jobs, "worker processes (default: all CPU cores)")
        ->range(1, 256);
    crash_app->add_flag("--list-syncs", crash.list_syncs, "print the sync sites of the scenario");
    crash_app->add_flag("--prove", crash.prove,
                        "skip each sync site in turn; each must fail the run");

    std::vector<std::string> paths;
    cmdline::App* replay_app = app.add_subcommand("replay", "run frozen .seed files, each twice");
    replay_app->add_option("files", paths, ".seed files")->required();
    add_files(*replay_app);
    add_single_run_handler(*replay_app);
    replay_app->add_flag("--verbose", shown.is_verbose, "print the full report of each run");
    bool replay_expects_rare = false;
    replay_app->add_flag("--expect-rare", replay_expects_rare,
                         "fail if a run no longer reaches a rare event that its file names");
    std::string smaller_path;
    replay_app->add_option("--minimize", smaller_path,
                           "shrink the one run that is given, and write it to this file");
    replay_app->add_option("--for", minimize_for, "as for one run")->check(check_span);
    cmdline::App* freeze_app = app.add_subcommand(
        "freeze", "list the faults in .seed files, and replace a seed that misses its rare events");
    freeze_app->add_option("files", paths, ".seed files, which are rewritten")->required();
    std::uint64_t freeze_tries = 1000;
    freeze_app->add_option("--tries", freeze_tries, "seeds to try for each file")
        ->range(1, 1'000'000)
        ->capture_default_str();
    cmdline::App* hashes_app = app.add_subcommand("hashes", "print the trace hash of each seed");
    hashes_app->add_option("--seeds", seeds, "A..B, both included")->capture_default_str();
    hashes_app->add_option("--nemesis", run.nemesis, "as for one run");
    hashes_app->add_option("--set", pins, "as for one run");
    add_nodes(*hashes_app);
    BenchOptions measured;
    cmdline::App* bench_app = app.add_subcommand("bench", "measure how fast the simulator runs");
    bench_app->add_option("--seconds", measured.simulated_s, "of a quiet cluster; 0 leaves it out")
        ->range(0, 3600)
        ->capture_default_str();
    bench_app->add_option("--seeds", measured.seeds, "of swarm load; 0 leaves it out")
        ->range(0, 100'000)
        ->capture_default_str();
    cmdline::App* list_app = app.add_subcommand(
        "list", "explain nemeses, workload, parameters, checkers and rare events");
    std::string section;
    list_app->add_option("section", section, "nemeses, workload, parameters, checkers or rare");
    app.require_subcommand(0, 1);

    try {
        app.parse(argc, argv);
    } catch (const cmdline::ParseError& error) {
        return app.exit(error) == 0 ? EXIT_CLEAN : EXIT_ARGUMENTS;
    }
    if (!known_nemeses(run.nemesis)) {
        fmt::print(stderr, "sim: unknown nemesis in '{}'; see sim list\n", run.nemesis);
        return EXIT_ARGUMENTS;
    }
    run.seed = parse_number(seed).value();
    const Result<void> pinned = parse_pins(pins, run);
    if (!pinned.ok()) {
        fmt::print(stderr, "sim: --set: {}\n", pinned.error().detail);
        return EXIT_ARGUMENTS;
    }
    if (nodes != 0 && run.pins.try_emplace("nodes", nodes).first->second != nodes) {
        fmt::print(stderr, "sim: --nodes {} contradicts --set nodes={}\n", nodes,
                   run.pins["nodes"]);
        return EXIT_ARGUMENTS;
    }
    if (!handler.handler_command.empty()) {
        if (const cmdline::App* given = app.given_subcommand();
            given != nullptr && given != sweep_app && given != replay_app) {
            fmt::print(stderr, "sim: --handler does not apply to {}\n", given->get_name());
            return EXIT_ARGUMENTS;
        }
        Result<std::shared_ptr<const Scenario>> scenario = make_handler_scenario(handler);
        if (!scenario.ok()) {
            fmt::print(stderr, "sim: {}\n", scenario.error().detail);
            return EXIT_ARGUMENTS;
        }
        run.scenario = std::move(*scenario);
        if (stop_after->count() == 0) sweeping.stop_after_failures = 1;
    }
    if (*serve_app) {
        if (files.page.empty()) files.page = "serve.html";
        return serve(run, serving, shown);
    }
    if (*bench_app) return bench(measured);
    if (*list_app || lists) return list(section);
    MinimizeLimits limits;
    limits.time = std::chrono::seconds(parse_span_s(minimize_for));
    limits.jobs = sweeping.jobs;
    if (*replay_app && !smaller_path.empty()) {
        const Result<SeedFile> file = read_seed_file_for(paths.front(), run.scenario);
        if (file.ok() && paths.size() == 1)
            return minimize_to_file(file->options, limits, smaller_path, argv[0]);
        fmt::print(stderr, "sim: {}\n",
                   file.ok() ? "--minimize takes one .seed file" : file.error().detail);
        return EXIT_ARGUMENTS;
    }
    if (*replay_app) return replay(paths, run, replay_expects_rare, shown);
    if (*freeze_app) return freeze_files(paths, freeze_tries);
    if (*crash_app) return crashpoints(crash);
    if (*hashes_app) {
        std::uint64_t first_seed = 0;
        std::uint64_t last_seed = 0;
        if (!parse_range(seeds, first_seed, last_seed)) {
            fmt::print(stderr, "sim: --seeds takes A..B with A <= B, at most {} of them\n",
                       SWEEP_SEEDS_MAX);
            return EXIT_ARGUMENTS;
        }
        return hashes(run, first_seed, last_seed);
    }
    if (*sweep_app) {
        sweeping.run = run;
        sweeping.program = argv[0];
        sweeping.seconds_max = parse_span_s(budget);
        if (!budget.empty() && seeds_given->count() == 0)
            seeds = fmt::format("1..{}", SWEEP_SEEDS_MAX);
        if (!parse_range(seeds, sweeping.first_seed, sweeping.last_seed) ||
            !parse_shard(shard, sweeping)) {
            fmt::print(stderr,
                       "sim: --seeds takes A..B with A <= B, at most {} of them, --shard i/n with "
                       "1 <= i <= n\n",
                       SWEEP_SEEDS_MAX);
            return EXIT_ARGUMENTS;
        }
        std::error_code failed;
        if (!sweeping.save_failures.empty())
            std::filesystem::create_directories(sweeping.save_failures, failed);
        if (failed) {
            fmt::print(stderr, "sim: cannot create the directory {}: {}\n", sweeping.save_failures,
                       failed.message());
            return EXIT_ARGUMENTS;
        }
        const SweepVerdict verdict = sweep(sweeping);
        if (minimizes_failures && !sweeping.save_failures.empty() && !verdict.was_interrupted)
            minimize_folder(sweeping.save_failures, limits, argv[0], run.scenario);
        return verdict.exit_code;
    }
    if (minimizing->count() != 0) {
        if (minimized_path.empty()) minimized_path = seed + ".seed";
        return minimize_to_file(run, limits, minimized_path, argv[0]);
    }
    return run_once(run, twice, shown);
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
