// SiteWatch puts a script's own cluster under the main run's ClusterWatch. Scripts kill nodes and edit disks directly, so it finds out
// what has happened before the checkers see anything else. An edited file is excused like one that a fault has corrupted.
#pragma once

#include <set>

#include "sim/state/cluster_watch.h"

namespace mortar::sim {

class SiteWatch {
  public:
    explicit SiteWatch(RunState& state);
    ~SiteWatch();
    SiteWatch(const SiteWatch&) = delete;
    SiteWatch& operator=(const SiteWatch&) = delete;

    void before_disk_replaced(BrokerNode& broker);
    // From now on only the frames are judged, and each disk on its own. False if that is so already.
    bool stop_judging_history();
    void set_excused(int checker, bool is_excused);
    void on_edited(const BrokerNode& broker, const std::string& path) {
        edited_.emplace(broker.index(), path);
    }
    // Shows the logs for the last time. The error describes the first violation.
    Result<void> verdict();

    // For the script. They are called after the checkers.
    std::vector<OperationHook> on_disk;  // by broker
    std::function<void(const PeerFrameSent&)> on_peer_frame;

  private:
    void hook_disk(BrokerNode& broker);
    void before_edit(BrokerNode& broker, const DiskOperation& operation);
    void notice_changes();
    void look();
    void schedule_look();
    void read_violations();

    RunState& state_;
    ClusterWatch watch_;
    std::vector<std::optional<std::uint64_t>> lives_;       // by broker, while it is seen to run
    std::set<std::pair<std::size_t, std::string>> edited_;  // not told yet, by broker and path
    // Since stop_judging_history. A running broker still calls the delivery model, so they are kept.
    std::vector<std::unique_ptr<Checker>> dismissed_;
    std::set<int> excused_;
    std::size_t read_violation_count_ = 0;
    std::optional<Violation> violation_;  // the first that was not excused
};

}  // namespace mortar::sim
