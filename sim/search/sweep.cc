#include "sim/search/sweep.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "sim/base/checker_names.h"
#include "sim/base/rare_events.h"
#include "sim/base/say.h"
#include "sim/base/scenario.h"
#include "sim/handler/printable.h"
#include "sim/handler/seed_mark.h"
#include "sim/run/seed_file.h"
#include "sim/search/run_pool.h"
#include "sim/search/sweep_result.h"
#include "sim/search/tally.h"

namespace mortar::sim {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds TELL_EVERY{30};
constexpr std::string_view STATE_MARK = "sim-state ";
constexpr std::chrono::seconds LOOK_EVERY{1};
constexpr std::uint64_t SEED_CPU_SECONDS_MAX = 60;
constexpr int SIGNAL_EXIT_BASE = 128;
constexpr int ONE_LEADER_CHECKER = 7;  // the report of every cluster run counts its checks

volatile std::sig_atomic_t g_signal = 0;
void on_signal(int number) {
    g_signal = number;
}
// An interrupted poll must return: no SA_RESTART.
void catch_signal(int number) {
    struct sigaction action {};
    action.sa_handler = on_signal;
    ::sigaction(number, &action, nullptr);
}

double seconds_since(Clock::time_point start) {
    return std::chrono::duration<double>(Clock::now() - start).count();
}

std::string format_span(double seconds) {
    const auto whole = static_cast<std::uint64_t>(seconds);
    if (whole < 100) return fmt::format("{} s", whole);
    if (whole < 100 * 60) return fmt::format("{} min", whole / 60);
    return fmt::format("{} h {} min", whole / 3600, whole / 60 % 60);
}

// In a process of the pool.
RunReport run_one(const SweepOptions& options, const RunOptions& run, StackPool& stacks) {
    RunReport report = run_seed(run, stacks);
    if (!options.runs_twice(run.seed) || report.exit_code == EXIT_HARNESS) return report;
    const RunReport again = run_seed(run, stacks);
    ++report.checks[16];
    if (again.trace_hash == report.trace_hash) return report;
    report.exit_code = EXIT_NON_DETERMINISM;
    report.violations.insert(
        report.violations.begin(),
        Violation{16,
                  "one seed gives one trace hash",
                  fmt::format("{:016x} and {:016x}", report.trace_hash, again.trace_hash),
                  {}});
    return report;
}

class Sweep {
  public:
    explicit Sweep(const SweepOptions& options)
        : options_(options), tally_(options.run, options.check_twice_every != 0) {}

    SweepVerdict run() {
        if (const Result<void> ready = open_files(); !ready.ok()) {
            fmt::print(stderr, "sim: {}\n", ready.error().detail);
            return {EXIT_ARGUMENTS};
        }
        catch_signal(SIGINT);
        catch_signal(SIGTERM);
        work();
        return {finish(), g_signal != 0};
    }

  private:
    // --- which seeds
    // Counted from the first, because the last may be the largest number that there is.
    std::uint64_t asked_count() const {
        const std::uint64_t last_index = options_.last_seed - options_.first_seed;
        if (last_index < options_.shard_index) return 0;
        return (last_index - options_.shard_index) / options_.shard_count + 1;
    }
    std::uint64_t left_count() const { return asked_count() - tally_.seed_count(); }

    bool is_asked(std::uint64_t seed) const {
        return seed >= options_.first_seed && seed <= options_.last_seed &&
               (seed - options_.first_seed) % options_.shard_count == options_.shard_index;
    }

    std::optional<std::uint64_t> next_seed() {
        while (next_index_ <= options_.last_seed - options_.first_seed) {
            const std::uint64_t seed = options_.first_seed + next_index_;
            next_index_ += options_.shard_count;
            if (!done_.contains(seed)) return seed;
        }
        return std::nullopt;
    }

    // --- files
    Result<void> open_files() {
        for (const std::string& path : {options_.json_file, options_.junit_file}) {
            // Better now than after an hour.
            if (!path.empty()) MORTAR_TRY(check_writable(path));
        }
        if (options_.state_file.empty()) return {};
        MORTAR_TRY(load_state());
        state_.open(options_.state_file, std::ios::app);
        if (!has_head_) state_ << state_head(options_.run) << '\n';
        if (is_torn_) state_ << '\n';
        state_ << std::flush;
        if (state_) return {};
        return make_error(
            ErrorCode::IO_ERROR,
            fmt::format("cannot write {}: {}", options_.state_file, std::strerror(errno)));
    }

    Result<void> load_state() {
        const std::string head = state_head(options_.run);
        std::ifstream in(options_.state_file);
        for (std::string line; std::getline(in, line);) {
            is_torn_ = in.eof();
            // Of joined files each brings its own.
            if (line == head) {
                has_head_ = true;
                continue;
            }
            if (line.starts_with(STATE_MARK)) {
                return make_error(ErrorCode::INVALID_ARGUMENT,
                                  fmt::format("{} is of another sweep: it says \"{}\", not \"{}\". "
                                              "Give --state another file",
                                              options_.state_file, line, head));
            }
            if (!has_head_) {
                return make_error(
                    ErrorCode::INVALID_ARGUMENT,
                    fmt::format("{} does not say which sweep it is of. If it is of this one, put "
                                "this line before its first: {}",
                                options_.state_file, head));
            }
            const RunReport report = RunReport::parse(line);
            const bool is_new = report.exit_code != EXIT_HARNESS && is_asked(report.seed) &&
                                !is_of_older_default(report) && done_.insert(report.seed).second;
            if (is_new) tally_.add(report);
        }
        return {};
    }

    // Until scenario version 3 the same first line stood for a sweep of single brokers. Such a seed has to run again.
    bool is_of_older_default(const RunReport& report) const {
        return !tally_.has_single_brokers() && !report.checks.empty() &&
               !report.checks.contains(ONE_LEADER_CHECKER);
    }

    void save(const RunReport& report) {
        if (!state_.is_open() || lost_state_) return;
        state_ << report.line() << '\n' << std::flush;
        if (state_) return;
        lost_state_ = true;
        fmt::print(stderr, "sim: cannot write {}: {}; the sweep goes on without it\n",
                   options_.state_file, std::strerror(errno));
    }

    // --- the runs
    void work() {
        const auto run = [this](const RunOptions& options, StackPool& stacks) {
            return run_one(options_, options, stacks);
        };
        RunPool pool(options_.run, options_.jobs, run);
        while (true) {
            while (pool.has_idle()) {
                const std::optional<std::uint64_t> seed = next_seed();
                if (!seed) break;
                RunOptions next = options_.run;
                next.seed = *seed;
                pool.give(next);
            }
            if (!pool.has_busy()) return;
            finished(pool.wait(LOOK_EVERY));
            show_progress();
            end_ = end_early();
            if (end_) return finished(pool.stop(seed_cpu_seconds_max()));
        }
    }

    // A seed takes a few; one of hours of simulated time may take as long as those.
    double seed_cpu_seconds_max() const {
        const auto duration = options_.run.pins.find("duration_s");
        const std::uint64_t simulated_s =
            duration == options_.run.pins.end() ? 0 : duration->second;
        return static_cast<double>(SEED_CPU_SECONDS_MAX + simulated_s);
    }

    bool has_enough_failures() const {
        return options_.stop_after_failures != 0 &&
               failed_now_count_ >= options_.stop_after_failures;
    }

    std::optional<SweepResult::End> end_early() const {
        if (g_signal != 0) return SweepResult::End::SIGNAL;
        if (has_enough_failures()) return SweepResult::End::FAILURES;
        if (options_.seconds_max != 0 &&
            seconds_since(start_) >= static_cast<double>(options_.seconds_max))
            return SweepResult::End::TIME;
        return std::nullopt;
    }

    // --- what came of it
    void finished(const std::vector<RunPool::Ended>& runs) {
        // A signal to the process group, as `timeout` sends it, also ends workers and handlers.
        const bool were_signalled =
            g_signal == SIGTERM || (g_signal != 0 && options_.run.scenario != nullptr);
        for (const RunPool::Ended& run : runs) {
            if (were_signalled && run.report.exit_code != EXIT_CLEAN) continue;
            if (!run.said.empty() && terminal()) say("\r\033[K");
            std::fflush(stdout);
            std::fwrite(run.said.data(), 1, run.said.size(), stderr);
            finished(run.report);
        }
    }

    void finished(const RunReport& report) {
        save(report);
        ++run_count_;
        simulated_ms_ += report.simulated_ms;
        const FailureKind* kind = tally_.add(report);
        if (kind == nullptr) return;
        ++failed_now_count_;
        const Violation first = report.violations.empty() ? Violation{} : report.violations.front();
        RunOptions run = options_.run;
        run.seed = report.seed;
        // The others are in the summary.
        if (kind->count > 1) return;
        const std::string what =
            first.checker == USER_CHECK_CHECKER ? "the check failed" : first.promise;
        say("{}seed {}: {}: {}: {}\n  {}\n", terminal() ? "\r\033[K" : "", report.seed,
            checker_label(first.checker), what, first.seen, reproduce_line(options_.program, run));
        std::fflush(stdout);
        if (options_.save_failures.empty()) return;
        const std::string path = fmt::format("{}/{}.seed", options_.save_failures, report.seed);
        std::ofstream(path) << format_seed_file(
            {marked_story(first.promise + ": " + first.seen, run), run});
    }

    static bool terminal() { return ::isatty(STDOUT_FILENO) != 0; }

    void show_progress() {
        const auto now = Clock::now();
        if (!terminal() && now < next_told_) return;
        next_told_ = now + TELL_EVERY;
        const double elapsed = seconds_since(start_);
        const double rate = static_cast<double>(run_count_) / elapsed;
        std::optional<double> left;
        if (run_count_ != 0) left = static_cast<double>(left_count()) / rate;
        if (options_.seconds_max != 0) {
            const double budget = static_cast<double>(options_.seconds_max) - elapsed;
            left = std::max(0.0, std::min(left.value_or(budget), budget));
        }
        const bool is_open_end = asked_count() == SWEEP_SEEDS_MAX;
        const std::string line =
            fmt::format("{}{} seeds, {:.1f} a second, {}{} failed", tally_.seed_count(),
                        is_open_end ? "" : fmt::format("/{}", asked_count()), rate,
                        left ? format_span(*left) + " left, " : "", tally_.failure_count());
        if (!terminal()) {
            fmt::print(stderr, "sim: {}\n", line);
            return;
        }
        say("\r\033[K{}", line);
        std::fflush(stdout);
    }

    int finish() {
        SweepResult result{options_, tally_};
        result.asked_count = asked_count();
        result.run_count = run_count_;
        result.simulated_ms = simulated_ms_;
        result.seconds = seconds_since(start_);
        result.end = end_.value_or(SweepResult::End::ALL_DONE);
        result.exit_code = judge(result);
        if (terminal()) say("\r\033[K");
        say("{}", format_text(result));
        const auto write = [&result](const std::string& path, const std::string& text) {
            const Result<void> written = path.empty() ? Result<void>() : write_result(path, text);
            if (written.ok()) return;
            fmt::print(stderr, "sim: {}\n", written.error().detail);
            result.exit_code = EXIT_HARNESS;
        };
        write(options_.json_file, format_json(result));
        write(options_.junit_file, format_junit(result));
        return result.exit_code;
    }

    int judge(SweepResult& result) const {
        if (tally_.worst_exit_code() != EXIT_CLEAN) return tally_.worst_exit_code();
        if (lost_state_) return EXIT_HARNESS;
        if (result.end == SweepResult::End::SIGNAL) return SIGNAL_EXIT_BASE + g_signal;
        result.too_gentle = tally_.too_gentle();
        if (options_.expects_rare || tally_.seed_count() >= RARE_EVENT_SEEDS)
            result.rare_missing = tally_.rare_missing();
        const bool is_gentle = !result.too_gentle.empty() || !result.rare_missing.empty();
        return is_gentle ? EXIT_VACUOUS : EXIT_CLEAN;
    }

    const SweepOptions& options_;
    Tally tally_;
    Clock::time_point start_ = Clock::now();
    Clock::time_point next_told_ = start_ + TELL_EVERY;
    std::ofstream state_;
    bool has_head_ = false;
    bool is_torn_ = false;  // its last line, by the death of a sweep
    bool lost_state_ = false;
    std::set<std::uint64_t> done_;  // before this start
    std::uint64_t next_index_ = options_.shard_index;
    std::uint64_t run_count_ = 0;
    std::uint64_t failed_now_count_ = 0;  // those of the state file may all be known
    std::int64_t simulated_ms_ = 0;
    std::optional<SweepResult::End> end_;
};

}  // namespace

std::string state_head(const RunOptions& run) {
    std::string head = fmt::format("{}1 --nemesis {}", STATE_MARK, run.nemesis);
    for (const auto& [name, value] : run.pins)
        head += fmt::format(" --set {}={}", name, value);
    return run.scenario == nullptr ? head : head + printable(run.scenario->arguments());
}

SweepVerdict sweep(const SweepOptions& options) {
    return Sweep(options).run();
}

}  // namespace mortar::sim
