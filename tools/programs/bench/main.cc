// mortarmq-bench: how fast is it, and compared to what? Arguments and exit codes; each command is a file of its own.
// Source: contract 1, issue 2 (Speed), issue 3 (mortarmq-bench).
#include <fmt/format.h>
#include <algorithm>
#include <charconv>
#include <cstdio>
#include <optional>

#include "core/base/quantity.h"
#include "io-real/address.h"
#include "tools/programs/bench/broker_process.h"
#include "tools/programs/bench/catch_up.h"
#include "tools/programs/bench/cluster_speed.h"
#include "tools/programs/bench/compare.h"
#include "tools/programs/bench/consume_speed.h"
#include "tools/programs/bench/consumption.h"
#include "tools/programs/bench/drive.h"
#include "tools/programs/bench/echo_server.h"
#include "tools/programs/bench/learner.h"
#include "tools/programs/bench/load.h"
#include "tools/programs/bench/many_topics.h"
#include "tools/programs/bench/mqtt_codec.h"
#include "tools/programs/bench/recovery.h"
#include "tools/programs/bench/schedule.h"
#include "tools/programs/bench/scrape.h"
#include "tools/programs/bench/stamp.h"
#include "tools/programs/bench/stopped_consumer.h"
#include "tools/programs/bench/unsettled.h"
#include "tools/programs/bench/versus/generator.h"
#include "tools/programs/bench/work_queue.h"
#include "tools/programs/bench/workspace.h"
#include "tools/programs/common/command_line.h"
#include "tools/programs/common/program.h"

namespace {

using namespace mortar;
using namespace mortar::bench;

constexpr int EXIT_OK = 0;
constexpr int EXIT_BAR_MISSED = 1;
constexpr int EXIT_ARGUMENTS = 2;
constexpr int EXIT_FAILED = 3;
constexpr int EXIT_INTERRUPTED = 130;
constexpr Duration DURATION_MAX = seconds(86'400);

constexpr const char* EXAMPLES =
    "\nExamples:\n"
    "  mortarmq-bench produce --shape 1x256         a broker of its own, 1 KiB messages\n"
    "  mortarmq-bench produce --shape 16x16 --addr 10.0.0.1:7188,10.0.0.2:7188,10.0.0.3:7188 \\\n"
    "                 --admin 127.0.0.1:7190 --duration 30s --json\n"
    "  mortarmq-bench produce --rate 5000 --outstanding 256 --addr 127.0.0.1:7188\n"
    "                                               open loop: latency counts from the schedule\n"
    "  mortarmq-bench produce --nodes 3 --probe 3   three brokers, and the bare disk by turns\n"
    "  mortarmq-bench consume --count 100000 --outstanding 64\n"
    "  mortarmq-bench end-to-end --rate 1000 --outstanding 64 --partitions 4\n"
    "  mortarmq-bench probe --probe 3 --folder /var/lib   the bare disk there, three writers\n"
    "  mortarmq-bench cluster-speed --check         the bars on a cluster, 1,000 idle partitions\n"
    "  mortarmq-bench consume-speed --check         is consuming faster than publishing?\n"
    "  mortarmq-bench catch-up --check --size 1024  a follower comes back after 1 GiB of writes\n"
    "  mortarmq-bench learner --size 10GiB --tenth  a fourth node copies the data of three\n"
    "  mortarmq-bench cluster-speed --beside 5      the throughput of five nodes beside three\n"
    "  mortarmq-bench stopped-consumer --check      a consumer stops reading: what others feel\n"
    "  mortarmq-bench unsettled --check             a million messages that a group has not "
    "settled\n"
    "  mortarmq-bench queue --check                 100 workers on one partition, and delays\n"
    "  mortarmq-bench scrape --check                /metrics of 10,000 partitions: what PUBs "
    "feel\n"
    "  mortarmq-bench many-topics --check           10,000 topics: restart, elections, long turns\n"
    "  mortarmq-bench mqtt-codec --check            CPU time for an MQTT PUBLISH\n"
    "  mortarmq-bench compare --check               the bars on one node: what it adds to the "
    "disk\n"
    "  mortarmq-bench recovery --check              does recovery depend on the size of the log?\n"
    "  mortarmq-bench versus --protocol kafka --topic t --partitions 16 --outstanding 256 \\\n"
    "                 --addr 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094\n"
    "\nDurations: 500ms, 30s, 5m; a bare number is seconds.\n"
    "Exit codes: 0 done, 1 a bar was missed (--check), 2 arguments, 3 it could not be "
    "measured.\n";

struct Arguments {
    std::string folder = ".";
    std::string broker_program = default_broker_program();
    bool json = false;
    bool check = false;
    std::string duration = "5s";
    std::string warm_up = "500ms";
    std::string shape;
    std::string token_file;
    DriveOptions drive;
    CompareOptions compare;
    RecoveryOptions recovery;
    ClusterSpeedOptions cluster_speed;
    ConsumeSpeedOptions consume_speed;
    CatchUpOptions catch_up;
    LearnerOptions learner;
    std::string learner_size = "1GiB";
    StoppedConsumerOptions stopped_consumer;
    UnsettledOptions unsettled;
    WorkQueueOptions queue;
    ScrapeOptions scrape;
    ManyTopicsOptions many_topics;
    versus::Options versus;
    std::string phase = "10m";
};

// Empty when it is none.
std::optional<Duration> parse_duration(const std::string& text) {
    std::int64_t number = 0;
    const auto [rest, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc() || number < 0 || number > DURATION_MAX.to_ms()) return std::nullopt;
    const std::string unit(rest, text.data() + text.size());
    Duration duration;
    if (unit == "ms") {
        duration = milliseconds(number);
    } else if (unit.empty() || unit == "s") {
        duration = seconds(number);
    } else if (unit == "m") {
        duration = seconds(number * 60);
    } else {
        return std::nullopt;
    }
    return duration <= DURATION_MAX ? std::optional(duration) : std::nullopt;
}

cmdline::Check is_duration(Duration min) {
    return [min](const std::string& text) {
        const std::optional<Duration> duration = parse_duration(text);
        if (!duration.has_value())
            return "not a duration of at most a day: " + text + " (such as 500ms, 30s, 5m)";
        return *duration < min ? "too short: " + text : std::string();
    };
}

// Empty when it is none. A bare number is in MiB, as for catch-up.
std::optional<std::uint64_t> parse_learner_size(const std::string& text) {
    const Result<std::uint64_t> bytes = parse_size_bytes(text, std::uint64_t{1} << 20U);
    if (!bytes.ok() || *bytes < LEARNER_BYTES_MIN || *bytes > LEARNER_BYTES_MAX)
        return std::nullopt;
    return *bytes;
}

// --- the small commands

Result<Report> measure_probe(Workspace& workspace, const DriveOptions& options) {
    const auto probe = MORTAR_TRY(
        DiskProbes::create(workspace.path() + "/probe",
                           std::max<std::size_t>(options.probe_writers, 1), options.value_bytes));
    Measured measured{fmt::format("probe, {} writers", probe->count()), {}, {}};
    if (probe->count() == 1) measured.name = "probe";
    Histogram ignored;
    Progress progress;
    progress.show("probing the disk");
    MORTAR_TRY(probe->run(options.warm_up, ignored));
    measured.add(MORTAR_TRY(probe->run(options.duration, measured.latency)));
    Report report;
    report.measured.push_back(std::move(measured));
    return report;
}

Result<Report> measure_echo(Workspace& workspace, const DriveOptions& options) {
    const auto server = MORTAR_TRY(EchoServer::start(workspace.path()));
    LoadPlan plan;
    plan.addresses = {server->address()};
    plan.connections = options.connections;
    plan.outstanding = options.outstanding;
    plan.value_bytes = options.value_bytes;
    const auto load = MORTAR_TRY(Load::open(plan));
    Measured measured{fmt::format("echo {}x{}", plan.connections, plan.outstanding), {}, {}};
    Histogram ignored;
    Progress progress;
    progress.show("asking the echo server");
    MORTAR_TRY(load->run(options.warm_up, ignored));
    measured.add(MORTAR_TRY(load->run(options.duration, measured.latency)));
    Report report;
    report.measured.push_back(std::move(measured));
    return report;
}

int print(const Result<Report>& measured, const Arguments& arguments) {
    if (!measured.ok()) {
        std::fprintf(stderr, "mortarmq-bench: %s\n", measured.error().to_string().c_str());
        return measured.is(ErrorCode::CANCELLED) ? EXIT_INTERRUPTED : EXIT_FAILED;
    }
    const std::string text = arguments.json ? measured->json() : measured->table();
    std::fputs(text.c_str(), stdout);
    const int verdict = arguments.check && !measured->holds() ? EXIT_BAR_MISSED : EXIT_OK;
    // Flushed now, because removing the brokers' files can take many minutes.
    const int exit_code = finish_output("mortarmq-bench", verdict, EXIT_FAILED);
    std::clearerr(stdout);  // or main would report a failure again
    return exit_code;
}

// --- arguments

void add_json_option(cmdline::App* command, Arguments& arguments) {
    command->add_flag("--json", arguments.json, "JSON instead of a table");
}

cmdline::App* add_command(cmdline::App& app, Arguments& arguments, const char* name,
                          const char* what) {
    cmdline::App* command = app.add_subcommand(name, what);
    add_json_option(command, arguments);
    command
        ->add_option("--folder", arguments.folder,
                     "parent of a temporary directory; its file system is measured")
        ->capture_default_str();
    return command;
}

void add_broker_option(cmdline::App* command, Arguments& arguments) {
    command->add_option("--broker", arguments.broker_program,
                        "the mortarmqd to start (default: the one beside this program)");
}

void add_check_option(cmdline::App* command, Arguments& arguments) {
    command->add_flag("--check", arguments.check, "exit 1 when a bar is missed");
}

void add_size_option(cmdline::App* command, Arguments& arguments) {
    command->add_option("--size", arguments.drive.value_bytes, "bytes of a value")
        ->range(1, 1'048'576)
        ->capture_default_str();
}

void add_duration_option(cmdline::App* command, Arguments& arguments) {
    command->add_option("--duration", arguments.duration, "how long to measure")
        ->check(is_duration(milliseconds(1)), "DURATION")
        ->capture_default_str();
}

void add_time_options(cmdline::App* command, Arguments& arguments) {
    add_duration_option(command, arguments);
    command->add_option("--warm-up", arguments.warm_up, "before that, not counted")
        ->check(is_duration({}), "DURATION")
        ->capture_default_str();
}

void add_connections_option(cmdline::App* command, Arguments& arguments) {
    command->add_option("--connections", arguments.drive.connections, "connections that produce")
        ->range(std::size_t{1}, CONNECTIONS_MAX)
        ->capture_default_str();
}

void add_outstanding_option(cmdline::App* command, Arguments& arguments) {
    command
        ->add_option("--outstanding", arguments.drive.outstanding, "under way on each connection")
        ->range(std::size_t{1}, OUTSTANDING_MAX)
        ->capture_default_str();
}

void add_probe_option(cmdline::App* command, Arguments& arguments, const char* what) {
    command->add_option("--probe", arguments.drive.probe_writers, what)
        ->range(std::size_t{1}, PROBE_WRITERS_MAX);
}

void add_cluster_options(cmdline::App* command, Arguments& arguments) {
    cmdline::Option* addresses =
        command
            ->add_option("--addr", arguments.drive.cluster.addresses,
                         "a running cluster, HOST:PORT of one or more nodes; else a broker of our "
                         "own is started")
            ->delimiter(',');
    command
        ->add_option("--admin", arguments.drive.cluster.admin_addresses,
                     "its admin servers, by number: tells syncs a second")
        ->delimiter(',')
        ->needs(addresses);
    command->add_option("--token-file", arguments.token_file, "for --addr")->needs(addresses);
    command->add_option("--nodes", arguments.drive.node_count, "brokers of our own: 1 or 3")
        ->one_of({1, 3})
        ->excludes(addresses)
        ->capture_default_str();
    command
        ->add_option("--topic", arguments.drive.topic,
                     "made when absent, and then deleted at the end")
        ->capture_default_str();
    command->add_flag("--keep", arguments.drive.keep, "leave a topic that was made");
    command->add_option("--count", arguments.drive.count, "end after so many messages");
    add_broker_option(command, arguments);
}

void add_partitions_option(cmdline::App* command, Arguments& arguments) {
    command->add_option("--partitions", arguments.drive.partitions, "of the topic")
        ->range(1, 1024)
        ->capture_default_str();
}

void add_load_options(cmdline::App* command, Arguments& arguments) {
    add_connections_option(command, arguments);
    add_outstanding_option(command, arguments);
    add_partitions_option(command, arguments);
    add_size_option(command, arguments);
    command
        ->add_option("--rate", arguments.drive.per_second,
                     "messages a second on a fixed schedule, of all connections together; each "
                     "latency counts from it; without: a closed loop")
        ->range(std::uint64_t{1}, RATE_MAX);
}

void add_produce_options(cmdline::App* command, Arguments& arguments) {
    add_load_options(command, arguments);
    command
        ->add_option("--shape", arguments.shape,
                     "1x1, 1x256 (on one partition) or 16x16 (on sixteen) instead of "
                     "--connections, --outstanding and --partitions")
        ->one_of({SHAPES[0].name, SHAPES[1].name, SHAPES[2].name})
        ->excludes("--connections")
        ->excludes("--outstanding")
        ->excludes("--partitions");
}

void add_consumers_option(cmdline::App* command, Arguments& arguments, const char* name) {
    command->add_option(name, arguments.drive.consumers, "members of the group that consumes")
        ->range(std::size_t{1}, CONSUMERS_MAX)
        ->capture_default_str();
}

cmdline::App* add_many_topics_command(cmdline::App& app, Arguments& arguments) {
    cmdline::App* command =
        add_command(app, arguments, "many-topics",
                    "thousands of topics and groups: restart, elections, long turns; the bars");
    add_broker_option(command, arguments);
    add_check_option(command, arguments);
    command
        ->add_option("--topics", arguments.many_topics.topics,
                     "each with a group and a retention policy")
        ->range(10, 32'767)
        ->capture_default_str();
    command->add_option("--duration", arguments.phase, "of the idle and of the loaded phase")
        ->check(is_duration(milliseconds(1)), "DURATION")
        ->capture_default_str();
    command->add_option("--rate", arguments.many_topics.per_second, "PUBs a second under load")
        ->range(std::uint64_t{1}, RATE_MAX)
        ->capture_default_str();
    return command;
}

cmdline::App* add_learner_command(cmdline::App& app, Arguments& arguments) {
    cmdline::App* command = add_command(
        app, arguments, "learner", "fill three brokers, add a fourth, time its copy; the bars");
    add_broker_option(command, arguments);
    add_check_option(command, arguments);
    const auto is_size = [](const std::string& text) {
        return parse_learner_size(text) ? std::string() : "not a size from 1MiB to 1TiB: " + text;
    };
    command->add_option("--size", arguments.learner_size, "of the data; a bare number is MiB")
        ->check(is_size, "SIZE")
        ->capture_default_str();
    command->add_option("--partitions", arguments.learner.partitions, "of the topic")
        ->range(1, 1024)
        ->capture_default_str();
    command
        ->add_option("--load", arguments.learner.load_percent,
                     "the producers' rate during the copy, in percent of their full rate")
        ->range(std::uint64_t{0}, std::uint64_t{100})
        ->capture_default_str();
    command
        ->add_option("--duration", arguments.duration,
                     "how long that rate is measured beforehand, at most")
        ->check(is_duration(milliseconds(1)), "DURATION")
        ->capture_default_str();
    command->add_flag("--tenth", arguments.learner.measures_tenth,
                      "repeat it with a tenth of the data, and compare the times");
    return command;
}

cmdline::App* add_versus_command(cmdline::App& app, Arguments& arguments) {
    cmdline::App* command = app.add_subcommand(
        "versus", "the same load for a running cluster of MortarMQ, NATS or Kafka");
    versus::Options& options = arguments.versus;
    add_json_option(command, arguments);
    command->add_option("--protocol", options.protocol, "of the cluster")
        ->one_of({"mortarmq", "nats", "kafka"})
        ->capture_default_str();
    command->add_option("--addr", arguments.drive.cluster.addresses, "IP:PORT of every node")
        ->delimiter(',')
        ->required();
    command->add_option("--topic", options.topic, "created if absent, and kept")->required();
    command
        ->add_option("--action", options.action,
                     "consume reads a backlog, latency publishes and consumes at once, and drop "
                     "deletes the topic")
        ->one_of({"publish", "consume", "latency", "drop"})
        ->capture_default_str();
    add_load_options(command, arguments);
    command
        ->add_option("--run-length", options.run_length,
                     "messages to one partition before a connection turns to the next")
        ->range(1, 1'000'000)
        ->capture_default_str();
    add_duration_option(command, arguments);
    command->add_option("--count", arguments.drive.count, "end after so many messages");
    return command;
}

// The reason when what was given does not go together.
std::string apply_versus(Arguments& arguments) {
    const DriveOptions& shared = arguments.drive;
    versus::Options& options = arguments.versus;
    options.addresses = shared.cluster.addresses;
    options.partitions = shared.partitions;
    options.connections = shared.connections;
    options.outstanding = shared.outstanding;
    options.value_bytes = shared.value_bytes;
    options.per_second = shared.per_second;
    options.duration = shared.duration;
    options.count = shared.count;
    return versus::conflict_in(options);
}

void apply_shape(Arguments& arguments) {
    for (const Shape& shape : SHAPES) {
        if (arguments.shape != shape.name) continue;
        arguments.drive.connections = shape.connections;
        arguments.drive.outstanding = shape.outstanding;
        arguments.drive.partitions = shape.partitions;
    }
}

// The reason when what was given does not go together.
std::string apply(Arguments& arguments) {
    arguments.drive.duration = *parse_duration(arguments.duration);
    arguments.catch_up.duration = arguments.drive.duration;
    arguments.drive.warm_up = *parse_duration(arguments.warm_up);
    apply_shape(arguments);
    if (arguments.drive.mode == DriveMode::END_TO_END &&
        arguments.drive.value_bytes < STAMP_BYTES) {
        return fmt::format("--size: at least {}, each message carries its time", STAMP_BYTES);
    }
    for (const std::string& address : arguments.drive.cluster.addresses) {
        const Result<HostPort> parsed = parse_host_port(address);
        if (!parsed.ok()) return "--addr " + address + ": " + parsed.error().detail;
    }
    if (!arguments.token_file.empty()) {
        constexpr std::size_t LINE_END_BYTES = 2;
        Result<std::string> token =
            read_text_file(arguments.token_file, wire::MAX_TOKEN_LEN + LINE_END_BYTES);
        if (!token.ok()) return "--token-file: " + token.error().detail;
        while (!token->empty() && (token->back() == '\n' || token->back() == '\r'))
            token->pop_back();
        arguments.drive.cluster.token = std::move(*token);
    }
    arguments.drive.broker_program = arguments.broker_program;
    arguments.compare.broker_program = arguments.broker_program;
    arguments.recovery.broker_program = arguments.broker_program;
    arguments.cluster_speed.broker_program = arguments.broker_program;
    arguments.consume_speed.broker_program = arguments.broker_program;
    arguments.consume_speed.value_bytes = arguments.drive.value_bytes;
    arguments.catch_up.broker_program = arguments.broker_program;
    arguments.learner.broker_program = arguments.broker_program;
    arguments.learner.size_bytes = *parse_learner_size(arguments.learner_size);
    arguments.learner.duration = arguments.drive.duration;
    arguments.stopped_consumer.broker_program = arguments.broker_program;
    arguments.unsettled.broker_program = arguments.broker_program;
    arguments.queue.broker_program = arguments.broker_program;
    arguments.scrape.broker_program = arguments.broker_program;
    arguments.many_topics.broker_program = arguments.broker_program;
    arguments.many_topics.phase = *parse_duration(arguments.phase);
    arguments.cluster_speed.value_bytes = arguments.drive.value_bytes;
    return {};
}

cmdline::App* add_queue_command(cmdline::App& app, Arguments& arguments) {
    cmdline::App* command = add_command(
        app, arguments, "queue", "a shared group with slow jobs, and delayed messages; the bars");
    add_broker_option(command, arguments);
    add_check_option(command, arguments);
    WorkQueueOptions& queue = arguments.queue;
    command->add_option("--part", queue.part, "all, workers, lateness or many")
        ->check([](const std::string& part) {
            const bool is_known =
                part == "all" || part == "workers" || part == "lateness" || part == "many";
            return is_known ? "" : "must be all, workers, lateness or many";
        })
        ->capture_default_str();
    command->add_option("--nodes", queue.nodes, "1, 3 or 5")
        ->check([](const std::string& count) {
            return count == "1" || count == "3" || count == "5" ? "" : "must be 1, 3 or 5";
        })
        ->capture_default_str();
    command->add_option("--workers", queue.workers, "on the one partition")
        ->range(1, 1000)
        ->capture_default_str();
    command->add_option("--job-ms", queue.job_ms, "how long each job takes")
        ->range(1, 1000)
        ->capture_default_str();
    command->add_option("--seconds", queue.seconds, "of each measurement")
        ->range(1, 200)
        ->capture_default_str();
    command
        ->add_option("--delayed", queue.delayed_count,
                     "many delayed messages; a tenth of them is measured before")
        ->range(1000, 1'000'000)
        ->capture_default_str();
    return command;
}

int run(int argc, char** argv) {
    Arguments arguments;
    cmdline::App app("mortarmq-bench: load generator and latency report");
    app.footer(EXAMPLES);
    app.set_version_flag("--version", "mortarmq-bench " MORTAR_VERSION);
    app.require_subcommand(1, 1);

    cmdline::App* produce =
        add_command(app, arguments, "produce", "PUBs, one after the other or many");
    add_produce_options(produce, arguments);
    add_time_options(produce, arguments);
    add_cluster_options(produce, arguments);
    add_probe_option(produce, arguments,
                     "so many writers of the bare disk by turns with the load, for their ratio");
    cmdline::App* consume =
        add_command(app, arguments, "consume",
                    "a group that takes messages and acknowledges each; a topic "
                    "that is absent is filled first");
    add_consumers_option(consume, arguments, "--connections");
    add_outstanding_option(consume, arguments);
    add_partitions_option(consume, arguments);
    add_size_option(consume, arguments);
    add_time_options(consume, arguments);
    add_cluster_options(consume, arguments);
    cmdline::App* end_to_end =
        add_command(app, arguments, "end-to-end", "produce and consume at once");
    add_consumers_option(end_to_end, arguments, "--consumers");
    add_produce_options(end_to_end, arguments);
    add_time_options(end_to_end, arguments);
    add_cluster_options(end_to_end, arguments);

    cmdline::App* probe = add_command(app, arguments, "probe", "the bare disk: write, fdatasync");
    add_size_option(probe, arguments);
    add_time_options(probe, arguments);
    add_probe_option(probe, arguments, "writers at once, each with a file of its own");
    cmdline::App* echo =
        add_command(app, arguments, "echo", "one synced write per response, no broker");
    add_connections_option(echo, arguments);
    add_outstanding_option(echo, arguments);
    add_size_option(echo, arguments);
    add_time_options(echo, arguments);

    cmdline::App* speed = add_command(app, arguments, "cluster-speed",
                                      "brokers of our own and the disk by turns; the bars");
    add_broker_option(speed, arguments);
    add_check_option(speed, arguments);
    add_size_option(speed, arguments);
    speed->add_option("--nodes", arguments.cluster_speed.node_count, "1 or 3")
        ->one_of({1, 3})
        ->capture_default_str();
    speed
        ->add_option("--beside", arguments.cluster_speed.beside_count,
                     "also measure a cluster of so many nodes by turns, and compare the rates")
        ->one_of({1, 3, 5});
    speed->add_option("--rounds", arguments.cluster_speed.rounds, "of all by turns")
        ->range(1, 1000)
        ->capture_default_str();
    speed
        ->add_option("--idle-partitions", arguments.cluster_speed.idle_partitions,
                     "of a second cluster that runs by turns with the first; 0: none")
        ->range(std::size_t{0}, IDLE_PARTITIONS_MAX)
        ->capture_default_str();
    cmdline::App* consume_speed_command =
        add_command(app, arguments, "consume-speed",
                    "three brokers of our own, publishing and consuming by turns; the bars");
    add_broker_option(consume_speed_command, arguments);
    add_check_option(consume_speed_command, arguments);
    add_size_option(consume_speed_command, arguments);
    consume_speed_command->add_option("--rounds", arguments.consume_speed.rounds, "of each kind")
        ->range(1, 1000)
        ->capture_default_str();
    cmdline::App* catch_up_command = add_command(
        app, arguments, "catch-up", "kill -9 a follower, write on, start it again; the bars");
    add_broker_option(catch_up_command, arguments);
    add_check_option(catch_up_command, arguments);
    catch_up_command
        ->add_option("--size", arguments.catch_up.size_mib, "MiB written while it is away")
        ->range(std::size_t{1}, CATCH_UP_MIB_MAX)
        ->capture_default_str();
    catch_up_command
        ->add_option("--duration", arguments.duration,
                     "how long the rate without faults is measured")
        ->check(is_duration(milliseconds(1)), "DURATION")
        ->capture_default_str();
    const cmdline::App* learner_command = add_learner_command(app, arguments);
    cmdline::App* compare_command =
        add_command(app, arguments, "compare", "echo, pub and probe by turns; the bars");
    add_broker_option(compare_command, arguments);
    add_check_option(compare_command, arguments);
    compare_command->add_option("--rounds", arguments.compare.rounds, "of each kind")
        ->range(1, 1000)
        ->capture_default_str();
    cmdline::App* recovery =
        add_command(app, arguments, "recovery", "kill -9 with a small and a large log");
    add_broker_option(recovery, arguments);
    add_check_option(recovery, arguments);
    recovery->add_option("--small-mib", arguments.recovery.small_mib, "size of the small log")
        ->range(1, 1'048'576)
        ->capture_default_str();
    recovery->add_option("--large-mib", arguments.recovery.large_mib, "size of the large log")
        ->range(1, 1'048'576)
        ->capture_default_str();
    recovery->add_option("--restarts", arguments.recovery.restarts, "of each; the median counts")
        ->range(1, 100)
        ->capture_default_str();

    cmdline::App* stopped = add_command(app, arguments, "stopped-consumer",
                                        "a consumer stops reading: what the others feel; the bars");
    add_broker_option(stopped, arguments);
    add_check_option(stopped, arguments);
    stopped->add_option("--nodes", arguments.stopped_consumer.node_count, "1 or 3")
        ->one_of({1, 3})
        ->capture_default_str();
    stopped->add_option("--turns", arguments.stopped_consumer.turns, "with it")
        ->range(1, 1000)
        ->capture_default_str();
    cmdline::App* unsettled_command =
        add_command(app, arguments, "unsettled",
                    "messages that a group did not settle, up to a million: their cost; the bars");
    add_broker_option(unsettled_command, arguments);
    add_check_option(unsettled_command, arguments);
    unsettled_command
        ->add_option("--count", arguments.unsettled.count_max,
                     "unsettled at most; a tenth and a hundredth of it are measured before")
        ->range(std::uint64_t{1000}, UNSETTLED_MEASURED_MAX)
        ->capture_default_str();
    cmdline::App* queue_command = add_queue_command(app, arguments);
    cmdline::App* scrape_command = add_command(
        app, arguments, "scrape", "/metrics of many partitions while PUBs go on; the bars");
    add_broker_option(scrape_command, arguments);
    add_check_option(scrape_command, arguments);
    scrape_command
        ->add_option("--topics", arguments.scrape.topics, "of 1,000 partitions and a group each")
        ->range(std::size_t{1}, SCRAPED_TOPICS_MAX)
        ->capture_default_str();
    scrape_command->add_option("--rounds", arguments.scrape.rounds, "with and without scrapes")
        ->range(1, 1000)
        ->capture_default_str();
    const cmdline::App* many_topics_command = add_many_topics_command(app, arguments);
    const cmdline::App* versus_command = add_versus_command(app, arguments);
    cmdline::App* mqtt_codec_command =
        app.add_subcommand("mqtt-codec", "CPU time to encode and to decode an MQTT PUBLISH");
    add_json_option(mqtt_codec_command, arguments);
    add_check_option(mqtt_codec_command, arguments);

    try {
        app.parse(argc, argv);
    } catch (const cmdline::ParseError& error) {
        return app.exit(error) == 0 ? EXIT_OK : EXIT_ARGUMENTS;
    }
    if (*consume) arguments.drive.mode = DriveMode::CONSUME;
    if (*end_to_end) arguments.drive.mode = DriveMode::END_TO_END;
    std::string problem = apply(arguments);
    if (problem.empty() && *versus_command) problem = apply_versus(arguments);
    if (!problem.empty()) {
        std::fprintf(stderr, "mortarmq-bench: %s\n", problem.c_str());
        return EXIT_ARGUMENTS;
    }

    if (*mqtt_codec_command) return print(mqtt_codec(), arguments);
    if (*versus_command) return print(versus::generate(arguments.versus), arguments);
    Result<std::unique_ptr<Workspace>> created = Workspace::create(arguments.folder);
    if (!created.ok()) return print(created.error(), arguments);
    Workspace& workspace = **created;
    const bool uses_disk = arguments.drive.cluster.addresses.empty();
    if (uses_disk && workspace.is_in_memory()) {
        std::fprintf(stderr,
                     "mortarmq-bench: %s lies in memory, syncs cost nothing there: use --folder\n",
                     workspace.path().c_str());
    }
    if (*produce || *consume || *end_to_end)
        return print(drive(workspace, arguments.drive), arguments);
    if (*probe) return print(measure_probe(workspace, arguments.drive), arguments);
    if (*echo) return print(measure_echo(workspace, arguments.drive), arguments);
    if (*speed) return print(cluster_speed(workspace, arguments.cluster_speed), arguments);
    if (*consume_speed_command)
        return print(consume_speed(workspace, arguments.consume_speed), arguments);
    if (*catch_up_command) return print(catch_up(workspace, arguments.catch_up), arguments);
    if (*learner_command) return print(learner(workspace, arguments.learner), arguments);
    if (*compare_command) return print(compare(workspace, arguments.compare), arguments);
    if (*stopped) return print(stopped_consumer(workspace, arguments.stopped_consumer), arguments);
    if (*unsettled_command) return print(unsettled(workspace, arguments.unsettled), arguments);
    if (*queue_command) return print(work_queue(workspace, arguments.queue), arguments);
    if (*scrape_command) return print(scrape(workspace, arguments.scrape), arguments);
    if (*many_topics_command)
        return print(many_topics(workspace, arguments.many_topics), arguments);
    return print(compare_recovery(workspace, arguments.recovery), arguments);
}

}  // namespace

int main(int argc, char** argv) {
    mortar::open_standard_files();
    return mortar::finish_output("mortarmq-bench", run(argc, argv), EXIT_FAILED);
}
