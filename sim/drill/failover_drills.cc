// The drills in which leadership has to move.
#include <algorithm>
#include <span>

#include "core/base/assert.h"
#include "core/replica/timing.h"
#include "sim/drill/drills.h"

namespace mortar::sim {
namespace {

// A lease, an election, and the checkpoints of some hundred logs on a spinning disk.
constexpr Duration FAILOVER_WITHIN = seconds(10);
constexpr Duration HANDOVER_WITHIN = seconds(20);
// Fetching the backlog takes three times FAILOVER_WITHIN.
constexpr std::uint64_t LAGGING_BACKLOG_BYTES = 120u << 10;
constexpr std::uint64_t LAGGING_BYTES_PER_SECOND = 4u << 10;
// Too little for PUBs, but enough for a follower.
constexpr std::uint64_t LOW_DISK_FREE_BYTES = 128u << 20;
constexpr ProducerId UNREPLICATED_PRODUCER{0xD2};

}  // namespace

Result<void> drill_lost_node(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    BrokerNode* lost = MORTAR_TRY(cluster.await_healthy());
    if (cluster.rng().one_in(4)) lost = &cluster.draw_other(*lost);
    if (scene.damaged != nullptr) lost = scene.damaged;
    MORTAR_SOMETIMES(true, "drill: a node is lost");
    // A corrupt replica uses the whole fault budget.
    const bool bears_two = cluster.minority_count() >= 2 && scene.damaged == nullptr;
    BrokerNode* second = bears_two ? &cluster.draw_other(*lost) : nullptr;
    MORTAR_SOMETIMES(bears_two, "drill: two nodes are lost among five voters");
    cluster.kill(*lost);
    if (second != nullptr) cluster.kill(*second);
    MORTAR_TRY(cluster.await_leader(FAILOVER_WITHIN));
    MORTAR_TRY(cluster.create_topic("drill"));
    MORTAR_TRY(cluster.publish("drill", 0));
    cluster.start(*lost, cluster.rng().one_in(2));
    if (second != nullptr) cluster.start(*second, cluster.rng().one_in(2));
    MORTAR_TRY(cluster.await_healthy());
    return cluster.delete_topic("drill");
}

Result<void> drill_lagging_preferred(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    BrokerNode& preferred = *cluster.brokers().front();
    MORTAR_TRY(cluster.create_topic("drill"));
    cluster.kill(preferred);
    MORTAR_TRY(cluster.publish("drill", LAGGING_BACKLOG_BYTES));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_leader(FAILOVER_WITHIN));
    MORTAR_SOMETIMES(true, "drill: the preferred node is far behind at a failover");
    preferred.configure = [](BrokerOptions& options) {
        options.flow.catch_up_bytes_per_second = LAGGING_BYTES_PER_SECOND;
        options.flow.fetch_bytes = 1;
    };
    cluster.start(preferred);
    cluster.restart(leader);
    const Result<BrokerNode*> next = cluster.await_leader(FAILOVER_WITHIN);
    preferred.configure = nullptr;
    if (!next.ok()) return next.error();
    cluster.restart(preferred);
    return cluster.delete_topic("drill");
}

Result<void> drill_deposed_leader(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_TRY(cluster.create_topic("drill"));
    const PartitionKey log = MORTAR_TRY(cluster.publish("drill", 0)).back().log;
    BrokerNode& deposed = *MORTAR_TRY(cluster.await_healthy());
    std::vector<BrokerNode*> others = cluster.draw_others(deposed);
    MORTAR_SOMETIMES(true, "drill: a deposed leader truncates and crashes");
    // A leader that has lost its connections would refuse the PUB.
    for (BrokerNode* other : others)
        other->node().pause(LEASE);
    MORTAR_TRY(cluster.expect(!cluster.publish_first_of(UNREPLICATED_PRODUCER, log, LEASE / 4).ok(),
                              "a leader acknowledges nothing alone"));
    cluster.kill(deposed);
    for (BrokerNode* other : others)
        cluster.restart(*other);
    MORTAR_TRY(cluster.await_leader(FAILOVER_WITHIN));
    // A small journal would be cleaned before the crash.
    deposed.configure = [](BrokerOptions& options) { options.journal = {}; };
    cluster.start(deposed);
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    std::ranges::stable_partition(others,
                                  [&leader](BrokerNode* other) { return other != &leader; });
    // One minority misses the next record, and another one is then away with it.
    const auto behind = std::span(others).first(cluster.minority_count());
    const auto away = std::span(others).last(&leader == &deposed ? 0 : cluster.minority_count());
    for (BrokerNode* broker : behind)
        cluster.kill(*broker);
    const DrillCluster::Stored stored = MORTAR_TRY(cluster.publish("drill", 0)).back();
    deposed.configure = nullptr;
    cluster.restart(deposed);
    for (BrokerNode* broker : away)
        cluster.kill(*broker);
    for (BrokerNode* broker : behind)
        cluster.start(*broker);
    BrokerNode& next = *MORTAR_TRY(cluster.await_leader(FAILOVER_WITHIN));
    // On disk, the next record shows which one the leader believes to precede it.
    const DrillCluster::Stored later = MORTAR_TRY(cluster.publish("drill", 0)).back();
    MORTAR_TRY(cluster.expect(has_synced(next, stored) && has_synced(next, later),
                              "truncated records do not come back"));
    for (BrokerNode* broker : away)
        cluster.start(*broker);
    return cluster.delete_topic("drill");
}

Result<void> drill_deposed_mutation(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    BrokerNode& deposed = *MORTAR_TRY(cluster.await_healthy());
    std::vector<BrokerNode*> others = cluster.draw_others(deposed);
    MORTAR_SOMETIMES(true, "drill: a deposed leader holds an uncommitted mutation");
    for (BrokerNode* other : others)
        other->node().pause(LEASE);
    MORTAR_TRY(cluster.expect(!cluster.create_topic("drill.lost", 1, LEASE / 4).ok(),
                              "a leader creates no topic alone"));
    const std::vector<PathFaultId> cuts = cluster.isolate(deposed);
    for (BrokerNode* other : others)
        cluster.restart(*other);
    MORTAR_TRY(cluster.await("another node leads", FAILOVER_WITHIN, [&] {
        return cluster.leader() != nullptr && cluster.leader() != &deposed;
    }));
    MORTAR_TRY(cluster.create_topic("drill"));
    // Heartbeats then arrive long before its log is truncated.
    FileFault& slow_files = deposed.node().disk().faults().slow_files;
    slow_files = {.prefix = "metadata", .delay = milliseconds(200)};
    cluster.heal(cuts);
    const auto has = [&deposed](const char* topic) {
        return deposed.is_ready() && deposed.broker()->catalog().find_topic(topic) != nullptr;
    };
    MORTAR_TRY(cluster.await("a deposed leader learns the new topic", HANDOVER_WITHIN,
                             [&] { return has("drill") || has("drill.lost"); }));
    slow_files = {};
    MORTAR_TRY(cluster.expect(!has("drill.lost"), "an uncommitted mutation is never applied"));
    MORTAR_TRY(cluster.await_healthy());
    return cluster.delete_topic("drill");
}

Result<void> drill_bad_leader_disk(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    SimDisk& disk = leader.node().disk();
    MORTAR_SOMETIMES(true, "drill: the leader's disk stays bad");
    cluster.tell("the disk of " + leader.name() + " stays full or slow");
    if (cluster.rng().one_in(2)) {
        disk.faults().capacity_bytes = disk.used_bytes() + LOW_DISK_FREE_BYTES;
    } else {
        disk.faults().slow_files = {
            .prefix = "replica/probe", .delay = seconds(1), .is_of_syncs_only = true};
    }
    MORTAR_TRY(cluster.await("the leader hands over", HANDOVER_WITHIN, [&] {
        return cluster.leader() != nullptr && cluster.leader() != &leader;
    }));
    MORTAR_TRY(cluster.create_topic("drill"));
    MORTAR_TRY(cluster.publish("drill", 0));
    disk.faults().capacity_bytes = DiskFaults{}.capacity_bytes;
    disk.faults().slow_files = {};
    return cluster.delete_topic("drill");
}

}  // namespace mortar::sim
