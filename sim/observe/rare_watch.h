// rare_watch: rare events that no single broker can see: they are counted as MORTAR_SOMETIMES of the run.
// Shape:     the run tells what happens to its brokers; nothing here changes the world.
// Source:    design 6 (rare events).
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "sim/base/checker.h"

namespace mortar::sim {

class RareWatch {
  public:
    // is_paused: the process of that broker stands still now.
    RareWatch(std::size_t broker_count, std::function<bool(std::size_t)> is_paused)
        : broker_count_(broker_count), is_paused_(std::move(is_paused)) {}

    // Of all brokers that are up, at one moment.
    void on_replica_views(const std::vector<ReplicaView>& views);
    void on_start(std::size_t broker) { down_.erase(broker); }
    void on_down(std::size_t broker, bool was_ready);
    // It took from its log what the leader does not hold.
    void on_truncated(std::size_t broker);

  private:
    void note_awake(const ReplicaView& view);
    void note_leader(const ReplicaView& view);

    std::size_t broker_count_;
    std::function<bool(std::size_t)> is_paused_;
    std::set<std::size_t> down_;
    std::map<std::size_t, std::uint64_t> overslept_;  // leaders that a pause cost their lease: life
    LeaderEpoch leader_epoch_;                        // the newest that anybody led in
    MonoTime leads_since_;
    bool has_two_ = false;             // who think that they lead
    std::set<std::size_t> truncated_;  // since the last election
};

}  // namespace mortar::sim
