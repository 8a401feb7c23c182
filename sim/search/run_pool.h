// run_pool: processes that each do one run after the other, so that all processors work and a run that dies costs a process.
// Shape:    give() while has_idle(), then wait() for what has ended. A run comes as the text of a seed file; what that does not
//           hold (dropped syncs, planned crashes) is as in the options that the pool began with.
// Owns:     its processes: they end with it. They begin as copies of this one, which must have no threads then.
// Errors:   a run that dies, of a failed assertion say, has ended with a violation of checker 0 that tells where. A process that
//           gives up in any other way is a harness fault.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/run/run.h"

namespace mortar::sim {

class RunPool {
  public:
    using Run = std::function<RunReport(const RunOptions& options, StackPool& stacks)>;

    RunPool(const RunOptions& common, unsigned jobs, Run run = run_seed);
    ~RunPool();
    RunPool(const RunPool&) = delete;
    RunPool& operator=(const RunPool&) = delete;

    bool has_idle() const;
    bool has_busy() const;
    void give(const RunOptions& options);

    struct Ended {
        RunOptions options;
        // What RunReport::line() holds, and events, schedule and the time of the violation. Of a run that died only how far it was.
        RunReport report;
        std::string said;  // the end of it, on stderr
    };
    // Returns with what has ended, or with nothing: after this time, or when a signal came.
    std::vector<Ended> wait(std::chrono::milliseconds longest);
    // Breaks off what is at work. A run that had a processor for longer than this may never end, and is a violation.
    std::vector<Ended> stop(double cpu_seconds_max);

  private:
    struct Process {
        pid_t pid = 0;  // 0 = none yet
        int socket = -1;
        int said = -1;
        std::string unread;
        std::optional<RunOptions> at_work;
        double cpu_seconds_before = 0;  // this run
    };
    void start(Process& process);
    static int reap(Process& process);  // its status
    static Ended take(Process& process, RunReport report);
    [[noreturn]] void work(int socket) const;

    RunOptions common_;
    Run run_;
    std::vector<Process> processes_;
};

}  // namespace mortar::sim
