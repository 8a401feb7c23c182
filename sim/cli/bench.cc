#include "sim/cli/bench.h"

#include <algorithm>
#include <chrono>
#include <ctime>
#include <vector>

#include "io-sim/stack_pool.h"
#include "sim/base/say.h"
#include "sim/run/run.h"

namespace mortar::sim {
namespace {

double cpu_seconds() {
    return static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

std::uint64_t median(std::vector<std::uint64_t> numbers) {
    const auto middle = numbers.begin() + static_cast<std::ptrdiff_t>(numbers.size() / 2);
    std::nth_element(numbers.begin(), middle, numbers.end());
    return *middle;
}

// The runs of one load, and the time that they took.
class Load {
  public:
    Load() : began_(std::chrono::steady_clock::now()), cpu_began_(cpu_seconds()) {}

    void add(const RunReport& report) {
        exit_code_ = std::max(exit_code_, report.exit_code);
        simulated_s_ += static_cast<double>(report.simulated_ms) / 1000;
        steps_ += static_cast<double>(report.steps);
        pubs_.push_back(report.acked_pubs);
        faults_.push_back(report.fault_count());
    }
    int print(const char* name) const {
        const double cpu = cpu_seconds() - cpu_began_;
        const double real =
            std::chrono::duration<double>(std::chrono::steady_clock::now() - began_).count();
        const double runs = static_cast<double>(pubs_.size());
        say("{}: {} runs, {:.0f} simulated s, {:.0f} steps in {:.2f} CPU s ({:.2f} s in all)\n"
            "  a CPU second: {:.0f} simulated s, {:.0f} steps; a CPU minute: {:.0f} runs\n"
            "  median run: {} PUBs acknowledged, {} faults; {:.0f} steps a simulated second\n",
            name, pubs_.size(), simulated_s_, steps_, cpu, real, simulated_s_ / cpu, steps_ / cpu,
            runs * 60 / cpu, median(pubs_), median(faults_), steps_ / simulated_s_);
        return exit_code_;
    }

  private:
    std::chrono::steady_clock::time_point began_;
    double cpu_began_;
    double simulated_s_ = 0;
    double steps_ = 0;
    std::vector<std::uint64_t> pubs_;
    std::vector<std::uint64_t> faults_;
    int exit_code_ = EXIT_CLEAN;
};

// Sizes, timers and limits are the broker's defaults.
RunOptions quiet_run(std::uint64_t simulated_s) {
    RunOptions run;
    run.nemesis = "none";
    run.pins = {{"nodes", 3},
                {"duration_s", simulated_s},
                {"topics", 1},
                {"partitions", 4},
                {"producers", 4},
                {"groups", 1},
                {"members", 4},
                {"pubs_per_s", 10},
                {"burst", 1},
                {"value_bytes_max", 200},
                {"plain_per_mille", 0},
                {"window", 32},
                {"handler_ms_max", 0},
                {"hostile", 0},
                {"compaction", 0},
                {"churn", 0},
                {"latest_groups", 0},
                {"slow_handler_ms_max", 0},
                {"released_client", 0},
                {"nack_per_mille", 0},
                {"die_per_mille", 0},
                {"leave_per_mille", 0},
                {"stall_per_mille", 0},
                {"twice_per_mille", 0},
                {"wall_jumps", 0},
                {"graceful_restarts", 0},
                {"segment_max_bytes", 67'108'864},
                {"checkpoint_every_bytes", 16'777'216},
                {"metadata_snapshot_records", 8192},
                {"ledger_max_bytes", 67'108'864},
                {"lease_ms", 30'000},
                {"max_attempts", 5},
                {"scrub_pause_ms", 600'000}};
    return run;
}

}  // namespace

int bench(const BenchOptions& options) {
    HeapStackPool stacks;
    int worst = EXIT_CLEAN;
    if (options.simulated_s > 0) {
        Load quiet;
        quiet.add(run_seed(quiet_run(options.simulated_s), stacks));
        worst = std::max(worst, quiet.print("quiet"));
    }
    if (options.seeds > 0) {
        Load swarm;
        RunOptions run;
        for (run.seed = 1; run.seed <= options.seeds; ++run.seed)
            swarm.add(run_seed(run, stacks));
        worst = std::max(worst, swarm.print("swarm"));
    }
    return worst;
}

}  // namespace mortar::sim
