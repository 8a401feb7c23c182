// DrillCluster: simulated brokers as an operator handles them. Each call runs the world until it is done, so a drill reads
// as a list of steps.
// Errors: an expectation that is not met in time. Its detail says what was expected.
#pragma once

#include <functional>
#include <memory>
#include <source_location>
#include <string>
#include <vector>

#include "core/client/consumer.h"
#include "core/client/producer.h"
#include "sim/base/broker_node.h"
#include "sim/drill/comparison.h"

namespace mortar::sim {

class DrillCluster {
  public:
    static constexpr Duration CALL_PATIENCE = seconds(30);
    using Brokers = std::vector<std::unique_ptr<BrokerNode>>;
    struct Control {
        // Returns early once the run has failed.
        std::function<void(const std::function<bool()>& goes_on, MonoTime limit)> run_while;
        std::function<void(BrokerNode&)> kill;
        std::function<void(BrokerNode&, bool is_wiped)> start;
        std::function<void(const std::string&)> tell;
    };
    struct Stored {
        PartitionKey log;
        Sequence sequence;
        std::uint64_t digest = 0;
    };

    DrillCluster(SimWorld& world, const Brokers& brokers, Control control);
    ~DrillCluster();
    DrillCluster(const DrillCluster&) = delete;
    DrillCluster& operator=(const DrillCluster&) = delete;

    SimWorld& world() { return world_; }
    const Brokers& brokers() const { return brokers_; }
    Rng& rng() { return rng_; }
    std::uint64_t check_count() const { return check_count_; }
    void tell(const std::string& event) const { control_.tell(event); }

    // The node stays down until start, or until a crash point cuts another node's power.
    void kill(BrokerNode& broker);
    void start(BrokerNode& broker, bool is_wiped = false);
    void restart(BrokerNode& broker);
    // Both directions, until the caller heals them.
    std::vector<PathFaultId> break_link(BrokerNode& one, BrokerNode& other,
                                        const PathFault& fault = {.is_blocked = true,
                                                                  .latency = {}});
    // Blocks the links to all of its peers.
    std::vector<PathFaultId> isolate(BrokerNode& broker);
    void heal(const std::vector<PathFaultId>& faults);
    void reset_connections(BrokerNode& broker);
    void wait(Duration duration);
    // The error names the caller's line, and what a Comparison has compared.
    Result<void> expect(bool is_met, const std::string& what,
                        std::source_location caller = std::source_location::current());
    Result<void> expect(const Comparison& comparison, const std::string& what,
                        std::source_location caller = std::source_location::current());
    Result<void> await(const std::string& what, Duration within,
                       const std::function<bool()>& is_met,
                       std::source_location caller = std::source_location::current());
    // Unlike await, it stops at the very event that meets the condition.
    Result<void> step_until(const std::string& what, const std::function<bool()>& is_met,
                            std::source_location caller = std::source_location::current());

    // Null while nobody holds a lease.
    BrokerNode* leader() const;
    Result<BrokerNode*> await_leader(Duration within);
    // The next four functions leave this broker out from now on.
    void write_off(const BrokerNode& broker) { lost_ = &broker; }
    std::vector<BrokerNode*> others_of(const BrokerNode& broker) const;
    BrokerNode& draw_other(const BrokerNode& broker);
    // All of them, beginning with the one that draw_other would choose.
    std::vector<BrokerNode*> draw_others(const BrokerNode& broker);
    BrokerNode& third(const BrokerNode& one, const BrokerNode& other) const;
    // So many brokers may be down while the others serve.
    std::size_t minority_count() const;
    // Every broker says so, and no follower lags. Returns the leader.
    Result<BrokerNode*> await_healthy();

    // A client. Each call has connections of its own.
    client::LinkOptions link_options() const;
    Result<TopicId> create_topic(const std::string& topic, std::uint16_t partition_count = 1,
                                 Duration within = CALL_PATIENCE);
    Result<void> delete_topic(const std::string& topic);
    Result<void> manage(const std::string& topic, const wire::Manage& request);
    // At least one message.
    Result<std::vector<Stored>> publish(const std::string& topic, std::uint64_t bytes);
    // The first message of that producer, the same on every call.
    Result<Stored> publish_first_of(ProducerId producer, PartitionKey log, Duration within);
    // False if retention has removed that message of partition 0.
    Result<bool> can_read(const std::string& topic, Sequence sequence);
    // Receives one message in a new group and waits for the OK of its ACK.
    Result<void> settle_one(const std::string& topic);
    Result<ByteVector> take_backup();
    // Runs the job in a fiber of that node.
    Result<void> call(SimNode& node, const std::string& what,
                      std::function<Result<void>(Fiber&)> job);

  private:
    Result<void> call_with_link(const std::string& what,
                                const std::function<Result<void>(Fiber&, MonoTime deadline)>& job);

    SimWorld& world_;
    const Brokers& brokers_;
    Control control_;
    SimNode& node_;
    client::ClientEnv env_;
    Rng rng_;
    std::unique_ptr<client::Link> link_;
    std::unique_ptr<client::Producer> producer_;
    std::unique_ptr<client::Consumer> consumer_;
    std::uint64_t value_count_ = 0;
    std::uint64_t check_count_ = 0;
    const BrokerNode* lost_ = nullptr;
};

// Whether a power loss would leave this record on the broker's disk.
bool has_synced(BrokerNode& broker, const DrillCluster::Stored& stored);

}  // namespace mortar::sim
