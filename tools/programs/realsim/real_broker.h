// real_broker: one mortarmqd of a run over all its lives: process, disk, proxy to the simulated network, what an operator
//              installs.
// Owns:     the process; its data folder is the workspace's. The node stands for its machine and outlives it.
// Errors:   create, install, launch: IO_ERROR, NOT_FOUND.
// Source:   contract 4.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "sim/base/params.h"
#include "tools/programs/bench/broker_process.h"
#include "tools/programs/realsim/broker_disk.h"
#include "tools/programs/realsim/proxy.h"
#include "tools/programs/realsim/run.h"

namespace mortar::realsim {

class RealBroker {
  public:
    using All = std::vector<std::unique_ptr<RealBroker>>;

    static Result<std::unique_ptr<RealBroker>> create(sim::SimNode& node, std::size_t index,
                                                      const RealOptions& options,
                                                      bench::Workspace& workspace, Poller& poller,
                                                      ClientConnections& clients);

    sim::SimNode& node() { return node_; }
    std::size_t index() const { return index_; }
    const std::string& name() const { return node_.name(); }
    bench::BrokerProcess& process() { return *process_; }
    BrokerDisk& disk() { return *disk_; }

    // What an operator does before the first start.
    Result<void> install() const;
    Result<void> launch(const All& all, const sim::Params& params);
    Result<void> start_again();
    // kill -9, while its machine lives on.
    void kill();
    // What the simulated machine is made to suffer happens to the process.
    void mirror(MonoTime now);
    void ask_to_stop();
    void ask_to_restart();
    // Once it has ended by itself.
    std::optional<int> take_end();
    bool can_answer() { return node_.alive() && !is_stopped_ && !node_.paused(); }

    // As the run has seen it.
    bool is_asked_to_stop = false;
    bool comes_back = false;   // asked to end, and started again then
    std::optional<int> ended;  // wait status, after ask_to_stop

  private:
    RealBroker(sim::SimNode& node, std::size_t index, const RealOptions& options)
        : node_(node), index_(index), options_(options) {}
    std::string peers(const All& all);

    sim::SimNode& node_;
    std::size_t index_;
    const RealOptions& options_;
    std::unique_ptr<bench::BrokerProcess> process_;
    std::unique_ptr<BrokerDisk> disk_;
    std::unique_ptr<Proxy> proxy_;
    bool is_stopped_ = false;  // SIGSTOP
};

}  // namespace mortar::realsim
