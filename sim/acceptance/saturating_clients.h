// SaturatingClients are producers that keep their buffers full, and groups that acknowledge at once, all with the C++ client.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "sim/drill/drill_cluster.h"

namespace mortar::sim {

struct SaturatingLoad {
    std::size_t producer_count = 1;
    std::size_t group_count = 0;
    std::size_t value_bytes = 0;
    std::size_t in_flight_count = 0;  // of each producer
};

class SaturatingClients {
  public:
    SaturatingClients(DrillCluster& cluster, std::string topic, const SaturatingLoad& load);
    ~SaturatingClients();
    SaturatingClients(const SaturatingClients&) = delete;
    SaturatingClients& operator=(const SaturatingClients&) = delete;

    Result<void> join_groups();
    void start_producers();
    // Of the producer or group that has made the least progress.
    std::uint64_t least_progress() const;
    // Stops the producers and checks that each message was acknowledged, and stored once. The groups go on.
    Result<void> finish();

  private:
    void spawn(Result<void> (SaturatingClients::*job)(Fiber&, std::size_t), std::size_t index);
    Result<void> produce(Fiber& fiber, std::size_t index);
    Result<void> consume(Fiber& fiber, std::size_t index);
    void note_position(PartitionIndex partition, Sequence sequence, const std::string& key);

    DrillCluster& cluster_;
    std::string topic_;
    SaturatingLoad load_;
    SimNode& node_;
    client::ClientEnv env_;
    std::vector<std::unique_ptr<client::Producer>> producers_;
    std::vector<std::unique_ptr<client::Consumer>> consumers_;
    std::vector<std::uint64_t> progress_;  // messages of each producer, and then of each group
    std::map<std::pair<PartitionIndex, Sequence>, std::string> keys_;
    std::size_t joined_count_ = 0;
    std::uint64_t sent_count_ = 0;
    std::uint64_t acked_count_ = 0;
    bool is_finishing_ = false;
    std::string failure_;
};

}  // namespace mortar::sim
