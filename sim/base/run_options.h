// What a run is asked to do: its seed, faults, pinned parameters and clients.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "nemesis/fault.h"

namespace mortar::sim {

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

}  // namespace mortar::sim
