// WatchedCluster is a cluster with steady clients, which the availability checker judges whenever time passes. It also injects
// the faults of a trial, which last until the trial heals them.
// Errors: a violation of availability, the failure of a client, or an expectation that is not met in time.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "sim/availability/availability_checker.h"
#include "sim/availability/steady_client.h"
#include "sim/drill/drill_cluster.h"

namespace mortar::sim {

class WatchedCluster {
  public:
    enum class Direction : std::uint8_t { OUTGOING, INCOMING, BOTH };

    explicit WatchedCluster(DrillCluster& cluster)
        : cluster_(cluster), checker_(cluster.world(), cluster.brokers(), traffic_) {}
    ~WatchedCluster();
    WatchedCluster(const WatchedCluster&) = delete;
    WatchedCluster& operator=(const WatchedCluster&) = delete;

    DrillCluster& cluster() { return cluster_; }
    const AvailabilityChecker& checker() const { return checker_; }
    VoterHistory& voters() { return checker_.voters(); }

    // Creates the topic, and returns once a message has passed through it.
    Result<Traffic*> add_traffic(const Traffic::Plan& plan);
    Result<void> watch(Duration duration);
    Result<void> watch_until(const std::string& what, const std::function<bool()>& is_met,
                             Duration look_every = milliseconds(50));
    // Until every client has finished with all that has been offered to it by now.
    Result<void> watch_until_caught_up();
    // Offers no more, and expects each message to be acknowledged and received.
    // If a consumer reads from a follower whose path to it is slow, it heals that one path.
    Result<void> finish();

    // As kill -9: the kernel closes its connections.
    void kill(BrokerNode& broker);
    void freeze(BrokerNode& broker);
    void cut_power(BrokerNode& broker);
    void hang_disk(BrokerNode& broker);
    // Each operation takes up to this much longer.
    void slow_down_disk(BrokerNode& broker, Duration delay_max);
    void break_link(BrokerNode& broker, BrokerNode& peer, Direction direction,
                    const PathFault& fault);
    void break_peer_links(BrokerNode& broker, Direction direction, const PathFault& fault);
    void break_links_to_clients(BrokerNode& broker, const PathFault& fault);
    // Those between the brokers.
    void heal_links();

  private:
    struct Client {
        SimNode& node;
        std::unique_ptr<SteadyClient> program;
        const Traffic* consumed = nullptr;                   // null for a producer
        std::map<std::size_t, PathFaultId> slow_paths = {};  // to it, by broker
    };

    void start_client(Traffic& traffic, bool is_producer);
    Result<void> look();
    void heal_paths_from_followers();

    DrillCluster& cluster_;
    std::size_t founder_count_ =
        present_brokers(cluster_.brokers()).size();  // clients are given only these
    std::deque<Traffic> traffic_;
    std::vector<Client> clients_;
    AvailabilityChecker checker_;
    std::vector<PathFaultId> broken_paths_;  // between brokers
    bool is_finishing_ = false;
    std::string failure_;  // of a client
};

}  // namespace mortar::sim
