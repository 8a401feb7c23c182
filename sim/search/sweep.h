// sweep: many seeds on all cores, and a judgement whether they exercised enough.
// Shape:    processes do one seed after the other (sim/search/run_pool.h); the parent prints progress (on a terminal; else a line now
//           and then on stderr) and each failure that is unlike those before, and ends with a summary.
// Resume:   finished seeds stand in the state file; a second start with the same file skips them. So the files of several
//           shards, joined, are judged as one sweep without running a seed. Its head line tells which sweep it is of.
// Gentle:   fails when the median seed has under 500 acknowledged PUBs or under 10 faults, a fault family fires in
//           under 20 % of the seeds, over 2 % (of three brokers 0.5 %) are vacuous, over 10 % of a swarm are weak, a checker judged nothing, or (from 5,000
//           seeds on) an expected rare event never happened. Of a short sweep (< 50 seeds) one seed must not be
//           vacuous.
#pragma once

#include <cstdint>
#include <string>

#include "sim/run/run.h"

namespace mortar::sim {

// A sweep keeps a few numbers of each seed.
inline constexpr std::uint64_t SWEEP_SEEDS_MAX = 100'000'000;

struct SweepOptions {
    std::string program = "sim";  // for the lines that repeat a failure
    std::uint64_t first_seed = 1;
    std::uint64_t last_seed = 1000;
    unsigned jobs = 1;
    std::uint64_t shard_index = 0;  // this one of shard_count; --shard 1/4 is index 0
    std::uint64_t shard_count = 1;
    std::uint64_t seconds_max = 0;  // then it ends with what it has; 0 = no limit
    std::string state_file;         // empty = no resume
    std::string save_failures;      // folder for a .seed file of each kind of failure; empty = none
    std::string json_file;          // results for scripts; empty = none
    std::string junit_file;         // results for a CI server; empty = none
    std::uint64_t stop_after_failures = 10;  // 0 = never
    std::uint64_t check_twice_every =
        20;  // each n-th seed of the shard runs twice and must give one trace hash; 0 = never
    bool expects_rare = false;  // also of fewer than RARE_EVENT_SEEDS
    bool is_verbose = false;
    RunOptions run;  // seed is replaced

    // Counted within the shard: each shard must hold such seeds.
    bool runs_twice(std::uint64_t seed) const {
        return check_twice_every != 0 && (seed - first_seed) / shard_count % check_twice_every == 0;
    }
};

// The first line of a state file: what decides a run, besides its seed.
std::string state_head(const RunOptions& run);

struct SweepVerdict {
    // 0 clean, 1 a seed failed, 2 a file cannot be written or is of another sweep, 3 too gentle, 4 non-determinism,
    // 5 harness fault; 130 or 143 when SIGINT or SIGTERM ended it before a seed failed: the summary then tells of the
    // seeds that were done.
    int exit_code = EXIT_CLEAN;
    bool was_interrupted = false;  // by SIGINT or SIGTERM, whatever the exit code
};
SweepVerdict sweep(const SweepOptions& options);

}  // namespace mortar::sim
