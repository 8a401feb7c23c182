#include "sim/availability/watched_cluster.h"

#include <fmt/format.h>

#include <algorithm>

namespace mortar::sim {
namespace {

// Longer than any trial.
constexpr Duration FOR_GOOD = seconds(3'600);

}  // namespace

// The fibers use the clients and the traffic.
WatchedCluster::~WatchedCluster() {
    for (const Client& client : clients_)
        client.node.kill();
}

Result<Traffic*> WatchedCluster::add_traffic(const Traffic::Plan& plan) {
    const TopicId topic_id = MORTAR_TRY(cluster_.create_topic(plan.topic));
    Traffic& traffic = traffic_.emplace_back(plan, PartitionKey{topic_id, PartitionIndex(0)},
                                             cluster_.world().now());
    start_client(traffic, true);
    start_client(traffic, false);
    MORTAR_TRY(watch_until("a first message passes", [&] { return traffic.settled_count() > 0; }));
    return &traffic;
}

void WatchedCluster::start_client(Traffic& traffic, bool is_producer) {
    const Traffic::Plan& plan = traffic.plan();
    SimNode& node =
        cluster_.world().add_node(plan.topic + (is_producer ? "-producer" : "-consumer"));
    std::unique_ptr<SteadyClient> program;
    if ((is_producer ? plan.producer : plan.consumer) == ClientProtocol::KAFKA) {
        const auto make = is_producer ? make_steady_kafka_producer : make_steady_kafka_consumer;
        program = make(node, traffic, founder_count_);
    } else {
        const auto make = is_producer ? make_steady_native_producer : make_steady_native_consumer;
        program = make(node, traffic, {client_addresses(founder_count_), CLIENT_TOKEN});
    }
    node.scheduler().spawn("app.steady", [this, &node, client = program.get()](Fiber& fiber) {
        const Result<void> ended = client->run(fiber);
        if (!ended.ok()) failure_ = node.name() + " fails: " + ended.error().to_string();
    });
    clients_.push_back({node, std::move(program), is_producer ? nullptr : &traffic});
}

Result<void> WatchedCluster::look() {
    if (!failure_.empty()) return make_error(ErrorCode::DAMAGED, failure_);
    for (Traffic& traffic : traffic_)
        traffic.advance_to(cluster_.world().now());
    if (is_finishing_) heal_paths_from_followers();
    return checker_.look();
}

// No bound holds for a consumer whose follower has a slow path to it, so it gets its backlog over a healthy one.
void WatchedCluster::heal_paths_from_followers() {
    for (Client& client : clients_) {
        if (client.consumed == nullptr) continue;
        const std::optional<std::size_t> follower = client.consumed->follower();
        if (!follower || !client.slow_paths.contains(*follower)) continue;
        cluster_.tell(fmt::format("the path from {} to {} is healed",
                                  cluster_.brokers()[*follower]->name(), client.node.name()));
        cluster_.heal({client.slow_paths.extract(*follower).mapped()});
    }
}

Result<void> WatchedCluster::watch_until(const std::string& what,
                                         const std::function<bool()>& is_met, Duration look_every) {
    constexpr Duration PATIENCE = seconds(120);
    const MonoTime limit = cluster_.world().now() + PATIENCE;
    MORTAR_TRY(look());
    while (!is_met() && cluster_.world().now() < limit) {
        cluster_.wait(look_every);
        MORTAR_TRY(look());
    }
    return cluster_.expect(is_met(), what);
}

Result<void> WatchedCluster::watch(Duration duration) {
    const MonoTime end = cluster_.world().now() + duration;
    return watch_until("time passes", [&] { return cluster_.world().now() >= end; });
}

Result<void> WatchedCluster::watch_until_caught_up() {
    const MonoTime began_at = cluster_.world().now();
    const auto has_caught_up = [began_at](const Traffic& traffic) {
        const std::size_t done = std::min(traffic.acknowledged_count(), traffic.settled_count());
        return done > 0 && traffic.offered_at(done - 1) > began_at;
    };
    return watch_until("the clients catch up",
                       [&] { return std::ranges::all_of(traffic_, has_caught_up); });
}

Result<void> WatchedCluster::finish() {
    is_finishing_ = true;
    MORTAR_TRY(watch_until_caught_up());
    for (Traffic& traffic : traffic_)
        traffic.stop();
    const auto is_complete = [](const Traffic& traffic) {
        return traffic.acknowledged_count() == traffic.offered_count() &&
               traffic.received_count() == traffic.offered_count();
    };
    return watch_until("every message is acknowledged and received",
                       [&] { return std::ranges::all_of(traffic_, is_complete); });
}

// SimNode::kill alone may lose the kernel's last packets, which makes the broker a silent one.
void WatchedCluster::kill(BrokerNode& broker) {
    cluster_.tell(broker.name() + " is killed");
    cluster_.reset_connections(broker);
    broker.node().kill();
    broker.on_down();
}

void WatchedCluster::freeze(BrokerNode& broker) {
    cluster_.tell(broker.name() + " is frozen");
    if (cluster_.leader() == &broker) checker_.on_leader_silenced();
    checker_.on_silenced(broker.index());
    broker.node().pause(FOR_GOOD);
}

void WatchedCluster::cut_power(BrokerNode& broker) {
    cluster_.tell(broker.name() + " loses power");
    if (cluster_.leader() == &broker) checker_.on_leader_silenced();
    checker_.on_silenced(broker.index());
    broker.node().power_loss({});
    broker.on_down();
}

void WatchedCluster::hang_disk(BrokerNode& broker) {
    cluster_.tell("the disk of " + broker.name() + " hangs");
    broker.node().disk().faults().stalled_until = cluster_.world().now() + FOR_GOOD;
}

void WatchedCluster::slow_down_disk(BrokerNode& broker, Duration delay_max) {
    cluster_.tell(
        fmt::format("the disk of {} takes up to {} ms longer", broker.name(), delay_max.to_ms()));
    broker.node().disk().faults().delay_max = delay_max;
}

void WatchedCluster::break_link(BrokerNode& broker, BrokerNode& peer, Direction direction,
                                const PathFault& fault) {
    const auto break_path = [&](BrokerNode& from, BrokerNode& to) {
        cluster_.tell(fmt::format(
            "the path from {} to {} {}", from.name(), to.name(),
            fault.is_blocked ? "is cut" : fmt::format("carries {} kB/s", fault.bytes_per_ms)));
        broken_paths_.push_back(
            cluster_.world().network().break_path(from.node(), to.node(), fault));
    };
    if (direction != Direction::INCOMING) break_path(broker, peer);
    if (direction != Direction::OUTGOING) break_path(peer, broker);
}

void WatchedCluster::break_peer_links(BrokerNode& broker, Direction direction,
                                      const PathFault& fault) {
    for (const auto& peer : cluster_.brokers()) {
        if (peer.get() != &broker) break_link(broker, *peer, direction, fault);
    }
}

void WatchedCluster::break_links_to_clients(BrokerNode& broker, const PathFault& fault) {
    cluster_.tell("the paths from " + broker.name() + " to the clients have the same fault");
    checker_.on_slowed_for_clients(broker.index());
    for (Client& client : clients_)
        client.slow_paths[broker.index()] =
            cluster_.world().network().break_path(broker.node(), client.node, fault);
}

void WatchedCluster::heal_links() {
    cluster_.tell("all paths between the brokers are healed");
    cluster_.heal(std::exchange(broken_paths_, {}));
}

}  // namespace mortar::sim
