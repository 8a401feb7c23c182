// trace_probe: tells a trace what happens in a simulated run: messages, and how brokers change between two steps.
// Shape:    the run passes on what it hears; look() compares the brokers with what they were. Brokers that are real processes
//           cannot be looked into: of them it knows what is passed on.
// Owns:     the recorder of messages. World, brokers and trace outlive it.
// Invariant: it reads the run and never changes it: a seed gives the same trace hash with and without it.
// Source:   design 6 (results).
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "io-sim/sim_net.h"
#include "nemesis/fault.h"
#include "sim/base/broker_node.h"
#include "sim/trace/trace_recorder.h"

namespace mortar::sim {

class TraceProbe {
  public:
    using Brokers = std::vector<std::unique_ptr<BrokerNode>>;
    // The head of the trace names all brokers by now; brokers: those to look into.
    TraceProbe(SimWorld& world, const Brokers& brokers, Trace& trace)
        : world_(world), brokers_(brokers), trace_(trace), recorder_(trace) {}

    void on_send(const SendInfo& send, ByteSpan bytes);
    void on_receive(const SendInfo& receive, std::size_t bytes);
    // "broker1 serves"; what names no node is told of the whole run.
    void on_story(const std::string& event);
    // A sync of this file or folder has ended well.
    void on_synced(const std::string& broker, const Image& durable, const std::string& path);
    void on_rewritten(const std::string& broker, PartitionKey log, std::uint64_t base);
    void name_group(GroupId group_id, const std::string& name, TopicId topic_id) {
        recorder_.name_group(group_id, name, topic_id);
    }
    // After a step.
    void look();
    void finish(const std::vector<Fault>& faults, const std::vector<Violation>& violations);

  private:
    void on_log_synced(const std::string& broker, const Image& durable, PartitionKey log);
    struct Seen {
        std::string role;
        std::string leader;  // whom it follows
        std::uint64_t leader_epoch = 0;
        std::int64_t lease_until_us = 0;
        std::map<PartitionKey, Sequence> committed;
    };
    struct Synced {
        LogFollower log;
        std::uint64_t through = 0;
    };

    std::int64_t now_us() const { return (world_.now() - MonoTime{}).to_us(); }
    TraceWay way_of(const SendInfo& send) const;
    bool is_broker(const std::string& node) const;
    TraceEvent event_of(TraceKind kind, const std::string& node) const;
    void look_at(BrokerNode& broker);
    void look_at_commits(BrokerNode& broker, Seen& seen);
    void look_at_paths();

    SimWorld& world_;
    const Brokers& brokers_;
    Trace& trace_;
    TraceRecorder recorder_;
    std::set<std::size_t> changed_;  // brokers that sent or received since look()
    std::int64_t next_round_us_ = 0;
    std::map<std::size_t, Seen> seen_;
    std::map<std::pair<std::string, PartitionKey>, Synced> synced_;  // by broker
    std::uint64_t path_changes_ = 0;
    std::set<std::pair<std::string, std::string>> blocked_;
};

}  // namespace mortar::sim
