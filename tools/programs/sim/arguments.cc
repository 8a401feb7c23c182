#include "tools/programs/sim/arguments.h"

#include <fmt/format.h>

#include <chrono>
#include <thread>

#include "core/base/quantity.h"
#include "sim/base/params.h"
#include "sim/handler/handler_scenario.h"
#include "sim/run/seed_file.h"
#include "tools/programs/common/command_line.h"

namespace mortar::sim {
namespace {

constexpr const char* EXAMPLES = R"(
exit codes: 0 clean, 1 violation, 2 bad arguments, 3 too little coverage, 4 non-determinism, 5 harness or output failure;
  after SIGINT or SIGTERM a sweep prints its summary and exits with 130 or 143, or with 1 if a seed had failed

examples:
  sim --seed 7                               one run of three brokers, with fault families that the seed selects
  sim --seed 7 --nemesis partition           network partitions as the only random faults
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
  sim serve --kafka-port 19092               the same, with ports for Kafka clients too
  sim freeze seeds/a.seed                    record its faults; find a new seed if it misses its rare events
  sim crashpoints                            crash a scripted scenario at every disk operation
  sim crashpoints --nodes 3 --every 20       the same for three brokers, with an election and a catch-up
  sim hashes --seeds 1..20                   print "seed trace_hash" lines, to compare builds
  sim bench                                  measure simulated seconds, steps and seeds per second
  sim list                                   describe nemeses, workload, parameters, checkers and rare events
)";

constexpr std::uint64_t SPAN_S_MAX = 3'600'000'000;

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
template <class Options>
bool parse_shard(const std::string& text, Options& options) {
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
    to.add_option("--messages", options.messages_file,
                  "JSON lines with key, value, headers and delay for the handler (default: 20 "
                  "numbered messages)")
        ->check(not_empty)
        ->needs(handler);
    to.add_flag("--shared", options.is_shared,
                "run the handler as 2 to 4 workers of a shared group")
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
                  "the first of three consecutive ports; 0 takes free ports")
        ->range(0, 65'533)
        ->capture_default_str();
    to.add_option_function(
          "--kafka-port",
          [&options](int port) { options.first_kafka_port = static_cast<std::uint16_t>(port); },
          "the same for Kafka clients, which log in by SASL PLAIN with the token (default: none)")
        ->range(0, 65'533);
    add_duration(
        to, "--faults-for", [&options](Duration duration) { options.faults_duration = duration; },
        "inject faults for this long, then serve without them (default: 1m)");
    add_duration(
        to, "--for", [&options](Duration duration) { options.duration = duration; },
        "end after this long, if no SIGINT or SIGTERM comes first (default and limit: 1h)");
    to.add_option("--host", options.host,
                  "the IPv4 address to listen on; other than loopback, it needs --allow-anonymous")
        ->capture_default_str();
    to.add_option("--advertise", options.advertised_host,
                  "the host that clients are sent to (default: --host)");
    to.add_flag("--allow-anonymous", options.allows_anonymous, "clients use no token and no SASL");
    to.add_flag("--test", options.is_test,
                "as mortarmqd --test: free ports, also for Kafka, no token, one partition by "
                "default, no rebalance delay, and an end with the parent process");
}

Result<void> parse_pins(const std::vector<std::string>& texts, RunOptions& options) {
    for (const std::string& text : texts) {
        const std::size_t equals = text.find('=');
        if (equals == std::string::npos) {
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "'" + text + "' is not name=number with a name from sim list");
        }
        const std::string name = text.substr(0, equals);
        auto value = parse_number(text.substr(equals + 1));
        if (!value) value = MORTAR_TRY(Params::script_number(name, text.substr(equals + 1)));
        MORTAR_TRY(Params::check_pin(name, *value));
        options.pins[name] = *value;
    }
    return {};
}

// CLI11 reads -1 as the largest number.
std::string check_number(const std::string& text) {
    return parse_number(text) ? std::string() : "not a number from 0 to 2^64 - 1: " + text;
}

std::string check_span(const std::string& text) {
    return parse_span_s(text) != 0 ? std::string() : "not a time like 90s, 10m, 2h: " + text;
}

Error invalid(std::string detail) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(detail));
}

class Parser {
  public:
    explicit Parser(Arguments& arguments);
    std::optional<int> parse(int argc, char** argv);

  private:
    cmdline::App* add_command(Command command, const std::string& name,
                              const std::string& description);
    void add_nodes(cmdline::App& to);
    void add_files(cmdline::App& to);
    void add_single_run_handler(cmdline::App& to);
    void add_single_run();
    void add_sweep();
    void add_serve();
    void add_crashpoints();
    void add_replay();
    void add_freeze();
    void add_hashes();
    void add_bench();
    void add_list();

    // These turn the texts below into Arguments.
    Result<void> finish();
    Result<void> finish_run();
    void finish_serve();
    Result<void> finish_crashpoints();
    Result<void> finish_seeds();

    Arguments& args_;
    cmdline::App app_{
        "sim: runs a simulated cluster under seeded faults and checks the broker's guarantees"};
    std::string seed_ = "1";
    std::vector<std::string> pins_;
    std::uint64_t nodes_ = 0;
    HandlerOptions handler_;
    bool lists_ = false;
    std::string minimize_for_ = "2m";
    std::string seeds_ = "1..1000";
    std::string shard_ = "1/1";
    std::string budget_;
    const cmdline::Option* minimizing_ = nullptr;
    const cmdline::Option* seeds_given_ = nullptr;
    const cmdline::Option* stop_after_ = nullptr;
};

Parser::Parser(Arguments& arguments) : args_(arguments) {
    args_.sweep.jobs = std::max(1u, std::thread::hardware_concurrency());
    args_.crash.jobs = args_.sweep.jobs;
    app_.footer(EXAMPLES);
    app_.set_version_flag("--version", "sim " MORTAR_VERSION);
    add_single_run();
    add_sweep();
    add_serve();
    add_crashpoints();
    add_replay();
    add_freeze();
    add_hashes();
    add_bench();
    add_list();
    app_.require_subcommand(0, 1);
}

cmdline::App* Parser::add_command(Command command, const std::string& name,
                                  const std::string& description) {
    cmdline::App* added = app_.add_subcommand(name, description);
    added->callback([this, command] { args_.command = command; });
    return added;
}

void Parser::add_nodes(cmdline::App& to) {
    to.add_option("--nodes", nodes_, "brokers in a run: 3 (the default), 1 or 5")
        ->one_of({1, 3, 5});
}

void Parser::add_files(cmdline::App& to) {
    to.add_option("--trace", args_.shown.files.trace,
                  "write each event as a JSON line to this file, or to -");
    to.add_option("--html", args_.shown.files.page, "write a page that shows the run to this file");
}

void Parser::add_single_run_handler(cmdline::App& to) {
    cmdline::Option* command = add_handler_options(to, handler_);
    to.add_flag("--keep-state", handler_.keeps_state,
                "keep the handler's state directory and print its path")
        ->needs(command);
}

void Parser::add_single_run() {
    app_.add_option("--seed", seed_, "the seed that determines the whole run")
        ->check(check_number)
        ->capture_default_str();
    app_.add_option("--nemesis", args_.run.nemesis,
                    "comma-separated fault families (see sim list), all, swarm, or none");
    app_.add_option("--set", pins_, "pin a random parameter: name=value (see sim list)");
    add_nodes(app_);
    app_.add_flag("--verbose", args_.shown.is_verbose,
                  "also print the parameters, and counts for each checker and rare event");
    app_.add_flag("--log", args_.run.log, "print the log lines of all nodes");
    app_.add_flag("--twice", args_.twice, "run twice and compare the trace hashes");
    add_files(app_);
    add_single_run_handler(app_);
    app_.add_flag("--list", lists_, "the same as sim list");

    minimizing_ =
        app_.add_option("--minimize", args_.minimized_path,
                        "shrink a failing run and write it as a .seed file (default: N.seed)")
            ->expected(0, 1);
    app_.add_option("--for", minimize_for_,
                    "time limit for --minimize, which then writes its best result")
        ->check(check_span)
        ->capture_default_str();
}

void Parser::add_sweep() {
    cmdline::App* command = add_command(Command::SWEEP, "sweep", "run many seeds");
    seeds_given_ =
        command->add_option("--seeds", seeds_, "A..B, both included")->capture_default_str();
    command
        ->add_option("--for", budget_,
                     "time limit, such as 90s, 10m or 2h; without --seeds, start at seed 1")
        ->check(check_span);
    command->add_option("--jobs", args_.sweep.jobs, "worker processes (default: all CPU cores)")
        ->range(1, 256);
    command->add_option("--shard", shard_, "i/n: the i-th of n parts")->capture_default_str();
    command->add_option("--state", args_.sweep.state_file,
                        "record finished seeds in this file, and resume from it");
    command->add_option("--save-failures", args_.sweep.save_failures,
                        "write a .seed file for each kind of failure to this directory");
    stop_after_ =
        command
            ->add_option(
                "--stop-after", args_.sweep.stop_after_failures,
                "stop after this many failures (default: 10, or 1 with --handler); 0 = never")
            ->check(check_number);
    command
        ->add_option("--twice-every", args_.sweep.check_twice_every,
                     "run every n-th seed twice; 0 = never")
        ->check(check_number);
    command->add_option("--json", args_.sweep.json_file, "write the result as JSON to this file");
    command->add_option("--junit", args_.sweep.junit_file,
                        "write the result as JUnit XML to this file");
    command->add_flag("--verbose", args_.sweep.is_verbose,
                      "print counts for each fault, checker and rare event");
    command->add_flag(
        "--expect-rare", args_.sweep.expects_rare,
        "fail if a required rare event never occurred (the default from 5,000 seeds)");
    command->add_flag("--minimize", args_.minimizes_failures,
                      "with --save-failures: minimize one failure of each kind at the end");
    command->add_option("--nemesis", args_.run.nemesis, "as for one run");
    command->add_option("--set", pins_, "as for one run");
    add_nodes(*command);
    add_handler_options(*command, handler_);
}

void Parser::add_serve() {
    cmdline::App* command = add_command(
        Command::SERVE, "serve", "offer the simulated cluster to real clients, in real time");
    command->add_option("--seed", seed_, "fixes only the fault plan, not the whole run")
        ->check(check_number);
    command->add_option("--nemesis", args_.run.nemesis, "as for one run");
    command->add_option("--set", pins_, "as for one run");
    add_nodes(*command);
    add_serve_options(*command, args_.serve);
    command->add_option("--html", args_.shown.files.page,
                        "write the page of the run to this file (default: serve.html)");
    command->add_option("--trace", args_.shown.files.trace,
                        "write each event as a JSON line to this file");
    command->add_flag("--verbose", args_.shown.is_verbose, "as for one run");
    command->add_flag("--log", args_.run.log, "as for one run");
}

void Parser::add_crashpoints() {
    cmdline::App* command = add_command(Command::CRASHPOINTS, "crashpoints",
                                        "crash a scripted scenario at every disk operation");
    command
        ->add_option(
            "--nodes", args_.crash.nodes,
            "brokers of the scenario: 1, or 3 with an election and a follower that catches "
            "up, each of them crashed in turn")
        ->one_of({1, 3})
        ->capture_default_str();
    command
        ->add_option("--images", args_.crash.images_per_point,
                     "distinct power-loss images tried at a point")
        ->range(0, 1'000'000)
        ->capture_default_str();
    command->add_option("--every", args_.crash.every, "take only each n-th operation")
        ->range(1, 1'000'000)
        ->capture_default_str();
    command->add_option("--broker", args_.crash.broker, "with --nodes 3: crash only this broker")
        ->range(1, 3);
    command->add_option("--shard", shard_, "i/n: the i-th of n consecutive ranges of operations")
        ->capture_default_str();
    command->add_option(
        "--drop-sync", args_.crash.drop_sync,
        "skip the sync calls of this site (see --list-syncs), which must fail the run");
    command->add_option("--jobs", args_.crash.jobs, "worker processes (default: all CPU cores)")
        ->range(1, 256);
    command->add_flag("--compaction", args_.crash.has_compaction, "the scenario compacts a topic");
    command->add_flag("--upgrade", args_.crash.has_upgrade,
                      "the scenario starts in storage format 5, and raises it");
    command->add_flag("--list-syncs", args_.crash.list_syncs,
                      "print the sync sites of the scenario");
    command->add_flag("--prove", args_.crash.prove,
                      "skip each sync site in turn; each must fail the run");
}

void Parser::add_replay() {
    cmdline::App* command =
        add_command(Command::REPLAY, "replay", "run frozen .seed files, each twice");
    command->add_option("files", args_.paths, ".seed files")->required();
    add_files(*command);
    add_single_run_handler(*command);
    command->add_flag("--verbose", args_.shown.is_verbose, "print the full report of each run");
    command->add_flag("--expect-rare", args_.expects_rare,
                      "fail if a run no longer reaches a rare event that its file names");
    command->add_option("--minimize", args_.minimized_path,
                        "shrink the one run that is given, and write it to this file");
    command->add_option("--for", minimize_for_, "as for one run")->check(check_span);
}

void Parser::add_freeze() {
    cmdline::App* command = add_command(
        Command::FREEZE, "freeze",
        "list the faults in .seed files, and replace a seed that misses its rare events");
    command->add_option("files", args_.paths, ".seed files, which are rewritten")->required();
    command->add_option("--tries", args_.freeze_tries, "seeds to try for each file")
        ->range(1, 1'000'000)
        ->capture_default_str();
}

void Parser::add_hashes() {
    cmdline::App* command =
        add_command(Command::HASHES, "hashes", "print the trace hash of each seed");
    command->add_option("--seeds", seeds_, "A..B, both included")->capture_default_str();
    command->add_option("--nemesis", args_.run.nemesis, "as for one run");
    command->add_option("--set", pins_, "as for one run");
    add_nodes(*command);
}

void Parser::add_bench() {
    cmdline::App* command =
        add_command(Command::BENCH, "bench", "measure how fast the simulator runs");
    command->add_option("--seconds", args_.bench.simulated_s, "of a quiet cluster; 0 leaves it out")
        ->range(0, 3600)
        ->capture_default_str();
    command->add_option("--seeds", args_.bench.seeds, "of swarm load; 0 leaves it out")
        ->range(0, 100'000)
        ->capture_default_str();
}

void Parser::add_list() {
    cmdline::App* command = add_command(
        Command::LIST, "list", "explain nemeses, workload, parameters, checkers and rare events");
    command->add_option("section", args_.section,
                        "nemeses, workload, parameters, checkers or rare");
}

std::optional<int> Parser::parse(int argc, char** argv) {
    try {
        app_.parse(argc, argv);
    } catch (const cmdline::ParseError& error) {
        return app_.exit(error) == 0 ? EXIT_CLEAN : EXIT_ARGUMENTS;
    }
    args_.shown.program = argv[0];
    const Result<void> finished = finish();
    if (finished.ok()) return std::nullopt;
    fmt::print(stderr, "sim: {}\n", finished.error().detail);
    return EXIT_ARGUMENTS;
}

Result<void> Parser::finish() {
    MORTAR_TRY(finish_run());
    if (args_.command == Command::CRASHPOINTS) MORTAR_TRY(finish_crashpoints());
    if (lists_ && args_.command != Command::SERVE && args_.command != Command::BENCH)
        args_.command = Command::LIST;
    args_.limits.time = std::chrono::seconds(parse_span_s(minimize_for_));
    args_.limits.jobs = args_.sweep.jobs;
    if (args_.command == Command::SERVE) finish_serve();
    if (args_.command == Command::RUN && minimizing_->count() != 0 && args_.minimized_path.empty())
        args_.minimized_path = seed_ + ".seed";
    return finish_seeds();
}

void Parser::finish_serve() {
    if (args_.shown.files.page.empty()) args_.shown.files.page = "serve.html";
    if (!args_.serve.is_test) return;
    if (app_.given_subcommand()->find_option("--port")->count() == 0) args_.serve.first_port = 0;
    if (!args_.serve.first_kafka_port) args_.serve.first_kafka_port = 0;
}

Result<void> Parser::finish_run() {
    RunOptions& run = args_.run;
    if (!known_nemeses(run.nemesis))
        return invalid(fmt::format("unknown nemesis in '{}'; see sim list", run.nemesis));
    run.seed = parse_number(seed_).value();
    const Result<void> pinned = parse_pins(pins_, run);
    if (!pinned.ok()) return invalid("--set: " + pinned.error().detail);
    if (nodes_ != 0 && run.pins.try_emplace("nodes", nodes_).first->second != nodes_)
        return invalid(
            fmt::format("--nodes {} contradicts --set nodes={}", nodes_, run.pins["nodes"]));
    if (handler_.handler_command.empty()) return {};
    if (args_.command != Command::RUN && args_.command != Command::SWEEP &&
        args_.command != Command::REPLAY)
        return invalid("--handler does not apply to " + app_.given_subcommand()->get_name());
    run.scenario = MORTAR_TRY(make_handler_scenario(handler_));
    if (stop_after_->count() == 0) args_.sweep.stop_after_failures = 1;
    return {};
}

Result<void> Parser::finish_crashpoints() {
    CrashpointOptions& crash = args_.crash;
    if (!parse_shard(shard_, crash) || crash.shard_count > CRASHPOINT_SHARDS_MAX)
        return invalid(
            fmt::format("--shard takes i/n with 1 <= i <= n <= {}", CRASHPOINT_SHARDS_MAX));
    if (crash.broker > crash.nodes) return invalid("--broker needs --nodes 3");
    if (crash.prove && crash.shard_count > 1) return invalid("--prove does not take --shard");
    return {};
}

Result<void> Parser::finish_seeds() {
    SweepOptions& sweep = args_.sweep;
    sweep.run = args_.run;
    sweep.program = args_.shown.program;
    sweep.seconds_max = parse_span_s(budget_);
    if (!budget_.empty() && seeds_given_->count() == 0)
        seeds_ = fmt::format("1..{}", SWEEP_SEEDS_MAX);
    if (parse_range(seeds_, sweep.first_seed, sweep.last_seed) && parse_shard(shard_, sweep))
        return {};
    return invalid(
        fmt::format("--seeds takes A..B with A <= B, at most {} of them{}", SWEEP_SEEDS_MAX,
                    args_.command == Command::SWEEP ? ", --shard i/n with 1 <= i <= n" : ""));
}

}  // namespace

std::optional<int> parse_arguments(int argc, char** argv, Arguments& arguments) {
    return Parser(arguments).parse(argc, argv);
}

}  // namespace mortar::sim
