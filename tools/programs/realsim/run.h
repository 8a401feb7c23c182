// run: the workload and the checkers of the simulator against real brokers: processes, sockets, files and a kernel.
// Shape:    clients live in a simulated world whose time is the real one; a Proxy joins each process to its network, a
//           BrokerDisk spoils and reads its disk. So clients, network faults, the tap and the checkers are the simulator's own.
//           Phases as in sim/run/run.h: faults, healing, drain, orderly end, a last look at all data folders.
// Errors:   the verdict is an exit code of the simulator; a machine that cannot run this is a harness fault.
// Source:   design 6.
#pragma once

#include <map>
#include <string>

#include "sim/run/run.h"
#include "sim/trace/trace.h"
#include "tools/programs/realsim/kernel_network.h"

namespace mortar::realsim {

struct RealOptions {
    std::uint64_t seed = 1;
    std::string nemesis = "swarm";
    std::map<std::string, std::uint64_t> pins;
    std::string broker_program;
    std::string base_folder;  // for data; a run makes a folder of its own in it
    bool keeps_data = false;  // also when all is well
    std::string repeat;       // the command of this run
    bool shows_progress = false;
    KernelNetwork* network = nullptr;  // between the brokers; else that is simulated too
    bool ignores_syncs = false;        // the brokers' disks do
};

struct RealReport {
    sim::RunReport run;
    std::string kept_folder;  // empty: removed
};

// trace: empty; of a violation it says what led to it, when it can be told.
RealReport run_real(const RealOptions& options, sim::Trace& trace);

// What a real kernel can be made to do, of the simulator's nemeses.
std::vector<std::string> real_nemeses(std::uint64_t node_count);
// INVALID_ARGUMENT naming what there is.
Result<void> check_nemeses(const std::string& text, std::uint64_t node_count);
// The simulator's parameters without those that a mortarmqd has no setting for.
std::vector<std::pair<std::string, std::string>> real_parameters();
Result<void> check_real_pin(const std::string& name, std::uint64_t value);

}  // namespace mortar::realsim
