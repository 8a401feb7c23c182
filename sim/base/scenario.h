// scenario: the client side of a run. By default it is the built-in workload; a Scenario puts other clients in its place.
// Shape:    a Scenario describes any number of runs and creates the Clients of each. The run starts them, injects faults into
//           their nodes, and asks them at its end whether they are done.
// Owns:     Clients own their nodes' fibers, and must end them when they are destroyed.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "io-sim/node.h"

namespace mortar::sim {

struct RunState;

// What clients may ask of their run.
struct RunControl {
    // A client has killed its own node, which is to be restarted after this delay.
    std::function<void(SimNode& node, Duration back_after)> on_death;
    // No further fault begins. Those under way end as planned.
    std::function<void()> stop_faults;
};

class Clients {
  public:
    Clients() = default;
    virtual ~Clients() = default;
    Clients(const Clients&) = delete;
    Clients& operator=(const Clients&) = delete;

    virtual void start(RunControl control) = 0;
    // Those that faults may strike.
    virtual std::vector<SimNode*> nodes() const = 0;
    virtual void on_node_down(SimNode&) {}
    virtual void on_node_up(SimNode&) {}
    virtual void on_bytes_read(const SimNode&) {}

    // After the faults, the run goes on without a time limit for as long as this is true.
    virtual bool holds_run_open() const { return false; }
    // Whether every group must settle everything before the run ends.
    virtual bool drains_groups() const { return true; }
    virtual bool producers_done() const = 0;
    virtual bool all_groups_joined() const = 0;
    // Those whose deliveries are checked for completeness.
    virtual std::vector<std::string> groups() const = 0;
    // What failed permanently although it must not.
    virtual std::vector<std::string> failures() const = 0;
    virtual void finish_consumers() = 0;
    virtual bool consumers_done() const = 0;
    // The last call, also after a violation.
    virtual void on_run_ended() {}
};

class Scenario {
  public:
    Scenario() = default;
    virtual ~Scenario() = default;
    Scenario(const Scenario&) = delete;
    Scenario& operator=(const Scenario&) = delete;

    // Parameter values that replace the random ones. Pins of the user take precedence.
    virtual std::map<std::string, std::uint64_t> default_pins(std::uint64_t seed) const = 0;
    // Called before the brokers start. The state outlives the result.
    virtual std::unique_ptr<Clients> make_clients(RunState& state) const = 0;
    // The command-line arguments that select it, quoted for a shell, each after a space.
    virtual std::string arguments() const = 0;
};

}  // namespace mortar::sim
