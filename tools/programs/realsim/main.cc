// realsim: the simulator's workload and checkers against real mortarmqd processes on a real kernel.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <filesystem>

#include "sim/base/load.h"
#include "sim/base/params.h"
#include "sim/base/say.h"
#include "sim/report/report_text.h"
#include "sim/report/show.h"
#include "tools/programs/bench/broker_process.h"
#include "tools/programs/common/command_line.h"
#include "tools/programs/common/program.h"
#include "tools/programs/realsim/run.h"

namespace mortar::realsim {
namespace {

using sim::say;

constexpr const char* ABOUT =
    "realsim: real brokers on this machine, with the workload and the checkers of the simulator.\n"
    "Clients and the network between all are simulated in real time; processes, sockets, files and "
    "syncs are the kernel's.\n"
    "A seed decides workload and faults. The kernel decides the rest: a seed need not give the "
    "same run twice.";
constexpr const char* NOTES = R"(
nemeses:
  kill        kill -9
  power       kill -9, and what no sync covers is gone: zeros for bytes, files for names
  pause       SIGSTOP, SIGCONT
  rolling     SIGTERM and a new process, one broker after the other
  wipe        one broker comes back with an empty disk; never part of swarm
  partition, slow-net, reset    the ways between brokers and to clients are cut, slow, broken
  slow-disk, fsync-fail, disk-full    by a library that is preloaded into the broker
  swarm: a subset drawn from the seed; all; none. With one broker the first three and reset.

--trace and --html show a run as those of sim do. Of the inside of a broker they know its syncs only, and who leads only as
answers to PUBs tell. With --kernel-network what brokers say to each other is missing, and a violation is not explained.

exit codes:
  0 clean, 1 violation, 2 arguments, 3 vacuous: nothing was acknowledged or no fault struck, 5 the harness failed.
  After a violation the data folders stay, with a page that shows the run, and their place is printed.

examples:
  realsim
  realsim --seed 7 --nemesis kill,power --set duration_s=5
  realsim --rounds 20 --folder /mnt/disk
  realsim --prove
  realsim --kernel-network --nemesis partition,slow-net,kill
  realsim --set nodes=1 --nemesis kill
  realsim --seed 7 --html run.html --keep)";

bool parse_number(std::string_view text, std::uint64_t& number) {
    const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    return !text.empty() && error == std::errc() && stop == text.data() + text.size();
}

int refuse(const std::string& why) {
    fmt::print(stderr, "realsim: {}; --help shows examples\n", why);
    return sim::EXIT_ARGUMENTS;
}

std::string repeat_line(const std::string& program, const RealOptions& options) {
    sim::RunOptions run;
    run.seed = options.seed;
    run.nemesis = options.nemesis;
    run.pins = options.pins;
    std::string line = sim::reproduce_line(program, run);
    if (options.network != nullptr) line += " --kernel-network";
    if (options.broker_program != bench::default_broker_program())
        line += " --broker " + options.broker_program;
    return line;
}

void print_report(const RealOptions& options, const RealReport& report,
                  const std::vector<sim::Reason>& because, bool is_verbose) {
    sim::ReportNotes notes;
    notes.is_verbose = is_verbose;
    notes.parameters = sim::Params::describe(report.run.parameters, options.pins);
    notes.because = because;
    if (!report.kept_folder.empty()) {
        notes.where = fmt::format(
            "data: {0}/broker*/data, the brokers' logs: {0}/broker*/log, a picture: {0}/run.html\n"
            "look: mortarmq-dump {0}/broker1/data\n",
            report.kept_folder);
    }
    notes.repeat = options.repeat;
    say("{}", sim::report_text(report.run, notes));
}

void print_line(const RealReport& report) {
    const sim::RunReport& run = report.run;
    say("seed {} {}: {} PUBs acknowledged, {} messages settled, {:.1f} s,", run.seed,
        sim::is_weak(run.acked_pubs, run.parameters) ? "weak" : "clean", run.acked_pubs,
        run.acked_messages, static_cast<double>(run.simulated_ms) / 1000);
    for (const auto& [name, count] : run.faults)
        say(" {}={}", name, count);
    say("\n");
}

// An exit code. The next run of this seed may be another one: what is kept of a run has its page.
int write_shown(const sim::Trace& trace, const sim::ShowFiles& files, const std::string& kept) {
    Result<void> written = sim::write_files(trace, files);
    if (written.ok() && !kept.empty()) written = sim::write_page(trace, kept + "/run.html");
    return written.ok() ? sim::EXIT_CLEAN : refuse(written.error().detail);
}

// Disks that lose what they said they had: a judge that sees nothing wrong then is none.
int prove(RealOptions& options, const sim::ShowFiles& files) {
    options.ignores_syncs = true;
    sim::Trace trace;
    const RealReport report = run_real(options, trace);
    const int written = write_shown(trace, files, {});
    std::error_code ignored;
    if (!report.kept_folder.empty()) std::filesystem::remove_all(report.kept_folder, ignored);
    // A broker that does not come up, say, is a violation too, and tells nothing about this judge.
    constexpr int DURABILITY = 1;
    const std::vector<sim::Violation>& violations = report.run.violations;
    const auto seen =
        std::find_if(violations.begin(), violations.end(),
                     [](const sim::Violation& each) { return each.checker == DURABILITY; });
    const bool is_seen = seen != violations.end();
    if (!is_seen) print_report(options, report, {}, true);
    say("{}\n{}",
        is_seen
            ? "proven: " + seen->seen
            : "NOT SEEN: the disks ignored every sync, and durable-ack (checker 1) did not say so",
        sim::text_of(trace.head.because));
    return is_seen ? written : sim::EXIT_HARNESS;
}

int main_with(int argc, char** argv) {
    cmdline::App app(ABOUT);
    app.footer(NOTES);
    app.set_version_flag("--version", "realsim " MORTAR_VERSION);
    RealOptions options;
    options.broker_program = bench::default_broker_program();
    std::error_code ignored;
    options.base_folder = std::filesystem::temp_directory_path(ignored).string();
    std::string seed = "1";
    std::string rounds = "1";
    std::vector<std::string> pins;
    bool lists = false;
    app.add_option("--seed", seed, "decides workload and faults")->capture_default_str();
    app.add_option("--rounds", rounds, "so many seeds from --seed on, until one fails")
        ->capture_default_str();
    app.add_option("--nemesis", options.nemesis, "families joined by commas, all, swarm, or none")
        ->capture_default_str();
    app.add_option("--set", pins, "pin a drawn parameter: name=value");
    app.add_option("--broker", options.broker_program, "the mortarmqd to run")
        ->capture_default_str();
    app.add_option("--folder", options.base_folder,
                   "where data is written; use a real disk, not tmpfs")
        ->capture_default_str();
    sim::ShowFiles files;
    app.add_option("--trace", files.trace, "write each event as a JSON line to this file, or to -");
    app.add_option("--html", files.page, "write a page that shows the run to this file");
    app.add_flag("--keep", options.keeps_data, "also keep the data directories of a clean run");
    bool is_kernel_network = false;
    app.add_flag(
        "--kernel-network", is_kernel_network,
        "brokers reach each other over IP, from namespaces of their own, with loss and delay; "
        "where that is not allowed, over the simulated network");
    bool proves = false;
    app.add_flag("--prove", proves,
                 "let the brokers' disks ignore syncs and say OK; succeeds when a checker sees it");
    bool is_verbose = false;
    app.add_flag("--verbose", is_verbose, "also print the parameters and each checker's count");
    app.add_flag("--list", lists, "explain the parameters");
    try {
        app.parse(argc, argv);
    } catch (const cmdline::ParseError& error) {
        return app.exit(error) == 0 ? sim::EXIT_CLEAN : sim::EXIT_ARGUMENTS;
    }
    if (lists) {
        for (const auto& [name, meaning] : real_parameters())
            say("  {:<26} {}\n", name, meaning);
        return sim::EXIT_CLEAN;
    }
    std::uint64_t round_count = 0;
    if (!parse_number(seed, options.seed)) return refuse("--seed " + seed + " is no number");
    if (!parse_number(rounds, round_count) || round_count == 0)
        return refuse("--rounds " + rounds + " is no number from 1 on");
    for (const std::string& pin : pins) {
        const std::size_t equals = pin.find('=');
        std::uint64_t value = 0;
        if (equals == std::string::npos || !parse_number(pin.substr(equals + 1), value))
            return refuse("--set " + pin + " is not name=number; see --list");
        const Result<void> known = check_real_pin(pin.substr(0, equals), value);
        if (!known.ok()) return refuse(known.error().detail);
        options.pins[pin.substr(0, equals)] = value;
    }
    const auto nodes = options.pins.find("nodes");
    const Result<void> known =
        check_nemeses(options.nemesis, nodes == options.pins.end() ? 3 : nodes->second);
    if (!known.ok()) return refuse(known.error().detail);
    if (::access(options.broker_program.c_str(), X_OK) != 0)
        return refuse("there is no program " + options.broker_program +
                      ": build mortarmqd, or give --broker");
    if (!std::filesystem::is_directory(options.base_folder, ignored))
        return refuse("--folder " + options.base_folder + " is no folder");
    options.shows_progress = ::isatty(STDERR_FILENO) == 1;
    std::unique_ptr<KernelNetwork> network;
    if (is_kernel_network) {
        constexpr std::size_t BROKERS_MAX = 3;
        Result<std::unique_ptr<KernelNetwork>> created = KernelNetwork::create(BROKERS_MAX);
        if (created.ok()) {
            network = std::move(*created);
            options.network = network.get();
        } else {
            fmt::print(stderr,
                       "realsim: SKIPPED the kernel's network, it is not allowed here: {}\n",
                       created.error().detail);
        }
    }
    if (proves) {
        options.repeat = repeat_line(argv[0], options) + " --prove";
        return prove(options, files);
    }
    for (std::uint64_t round = 0; round < round_count; ++round, ++options.seed) {
        options.repeat = repeat_line(argv[0], options);
        sim::Trace trace;
        const RealReport report = run_real(options, trace);
        const int written = write_shown(trace, files, report.kept_folder);
        const bool is_clean = report.run.exit_code == sim::EXIT_CLEAN;
        if (files.trace == "-") {
            // Nothing else may stand there.
        } else if (is_clean && round_count > 1) {
            print_line(report);
        } else {
            print_report(options, report, trace.head.because, is_verbose);
        }
        std::fflush(stdout);
        if (!is_clean) return report.run.exit_code;
        if (written != sim::EXIT_CLEAN) return written;
    }
    return sim::EXIT_CLEAN;
}

}  // namespace
}  // namespace mortar::realsim

int main(int argc, char** argv) {
    mortar::open_standard_files();
    return mortar::finish_output("realsim", mortar::realsim::main_with(argc, argv),
                                 mortar::sim::EXIT_HARNESS);
}
