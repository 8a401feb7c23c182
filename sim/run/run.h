// run: one seed from start to verdict: world, broker lives, workload, faults, checkers, drain.
// Shape:    parameters are drawn from the seed (swarm); a pin replaces one by name. Phases: faults on for duration_s, then
//           healing, then a drain in which every group must settle everything, then a graceful stop and a last look.
// Errors:   the verdict is the exit code of the program: 0 clean, 1 violation, 3 vacuous, 4 non-determinism, 5 harness fault.
// Source:   design 6 (swarm, results).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/env/fiber.h"
#include "nemesis/fault.h"
#include "sim/checkers/checker.h"

namespace mortar::sim {

inline constexpr int EXIT_CLEAN = 0;
inline constexpr int EXIT_VIOLATION = 1;
inline constexpr int EXIT_ARGUMENTS = 2;
inline constexpr int EXIT_VACUOUS = 3;
inline constexpr int EXIT_NON_DETERMINISM = 4;
inline constexpr int EXIT_HARNESS = 5;

// Rare events that a scenario may ask for.
inline constexpr const char* ELECTED_AGAIN = "run: a leader after the first";
inline constexpr const char* CAUGHT_UP = "catch_up: records were fetched";
inline constexpr const char* MIXED_CLUSTER = "run: peer protocols v1 and v2 in one cluster";

// Stops the broker at one disk operation, and once more while it recovers.
struct CrashPlan {
    std::size_t broker = 0;          // which one, from 0
    std::uint64_t at_operation = 0;  // counts from 1 over the run; 0 = never
    bool after = false;              // after its effect, else before
    bool power = false;              // power loss, else kill -9
    std::uint64_t image =
        0;  // what unsynced survives: 0 nothing, 1 all, 2 names and sizes, 3 sectors, else drawn from this number, torn
    std::uint64_t again_after = 0;  // crash the next life too, at its n-th operation; 0 = no
};

class Scenario;
class Trace;

struct RunOptions {
    std::uint64_t seed = 1;
    std::string nemesis = "swarm";              // "kill,power,torn", "swarm" or "none"
    std::map<std::string, std::uint64_t> pins;  // parameter name -> value
    bool log = false;                           // the broker's and clients' log lines to stderr
    std::vector<Fault> script;                  // besides what the nemeses plan
    std::string seed_file;                      // where it stands, for the line that repeats a run
    CrashPlan crash;
    // In a run without a planned crash: called before and after each operation of `crash.broker`, until it returns a plan for
    // that very point.
    std::function<std::optional<CrashPlan>(std::uint64_t operation, bool after)> choose_crash;
    std::uint64_t steps_max =
        0;  // a run that takes more is broken off as a harness fault; 0 = far more than any
    bool record_syncs = false;  // fill RunReport::sync_sites
    std::string drop_sync;      // a site from RunReport::sync_sites whose syncs do nothing
    Trace* trace = nullptr;     // is filled, when there is one
    std::shared_ptr<const Scenario> scenario = nullptr;  // null: the built-in workload

    // The pins, and the scenario's defaults for the other parameters.
    std::map<std::string, std::uint64_t> effective_pins() const;
};

struct RunReport {
    std::uint64_t seed = 0;
    int exit_code = EXIT_CLEAN;
    std::uint64_t trace_hash = 0;
    std::uint64_t steps = 0;
    // What a reader of the run would see: bytes handed to a connection, faults, starts, deaths, changes of the leader.
    std::uint64_t events = 0;
    std::int64_t simulated_ms = 0;
    std::uint64_t acked_pubs = 0;
    std::uint64_t acked_messages = 0;
    // What the brokers went through. line() leaves these out.
    std::uint64_t leader_terms = 0;
    std::uint64_t broker_restarts = 0;
    std::int64_t leaderless_ms = 0;                   // while faults were injected
    std::map<std::string, std::uint64_t> faults;      // fired, by kind
    std::vector<Fault> schedule;                      // as planned, the script's too
    std::map<std::string, std::uint64_t> parameters;  // as drawn and pinned
    std::map<int, std::uint64_t> checks;              // judgements by checker
    std::map<std::string, std::uint64_t> rare;        // MORTAR_SOMETIMES names seen
    std::vector<Violation> violations;
    std::uint64_t disk_operations = 0;        // of the node that CrashPlan names
    std::uint64_t first_life_operations = 0;  // until the planned crash
    // "sync_data topics/#/#/#.seg by log.#/#.writer" -> its calls, as operation numbers that CrashPlan takes
    std::map<std::string, std::vector<std::uint64_t>> sync_sites;
    std::string story;  // the last events before the end, for people
    // What the clients of a scenario did on the way to a violation of their own: time and text.
    std::vector<std::pair<MonoTime, std::string>> client_history;

    std::uint64_t fault_count() const;
    // One line without spaces in fields, for sweeps: parse(line()) == *this, violations shortened to the first.
    std::string line() const;
    static RunReport parse(const std::string& line);
};

// Never throws; the pool is reused over runs.
RunReport run_seed(const RunOptions& options, StackPool& stacks);

// How far the run of this process is: for a signal handler that tells of a failed assertion.
struct RunProgress {
    std::uint64_t steps = 0;
    std::uint64_t events = 0;
    std::int64_t time_us = 0;
};
RunProgress run_progress();

bool known_nemeses(const std::string& nemesis);
// Those that such runs may have: what is named, and of a swarm all that it may draw.
std::vector<std::string> possible_families(const RunOptions& options);
std::vector<std::pair<std::string, std::string>> nemesis_help();
// "build/bin/sim --seed 7 --nemesis kill,power": the one line that repeats the run where program was started.
std::string reproduce_line(const std::string& program, const RunOptions& options);

}  // namespace mortar::sim
