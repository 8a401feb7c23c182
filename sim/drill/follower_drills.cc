// The drills in which one follower cannot store what it is sent.
#include <algorithm>

#include "core/base/assert.h"
#include "core/produce/admission.h"
#include "sim/drill/drills.h"

namespace mortar::sim {
namespace {

// Less than even an election may use.
constexpr std::uint64_t FULL_DISK_FREE_BYTES = 3u << 20;
constexpr Duration FREED_WITHIN = seconds(30);
constexpr ProducerId UNSYNCED_PRODUCER{0xD3};
constexpr Duration DRILL_STALL = seconds(5);
constexpr Duration METADATA_ARRIVES_WITHIN = seconds(1);
constexpr Duration OTHER_LOG_ARRIVES_WITHIN = milliseconds(2'500);

enum class Remedy : std::uint8_t { DELETE, PURGE, LIMIT };

std::string directory_of(TopicId topic_id) {
    return partition_folder(topic_id.value, 0);
}

// Without them, the leader needs this follower for its majority.
std::vector<BrokerNode*> kill_minority(DrillCluster& cluster, const BrokerNode& leader,
                                       BrokerNode& spared) {
    std::vector<BrokerNode*> away = cluster.others_of(leader);
    std::erase(away, &spared);
    away.resize(cluster.minority_count());
    for (BrokerNode* broker : away)
        cluster.kill(*broker);
    return away;
}

// Only a follower that still confirms the ledger lets consumers go on while a minority is down.
Result<void> settle_with_bare_majority(DrillCluster& cluster, BrokerNode& leader,
                                       BrokerNode& full) {
    const std::vector<BrokerNode*> away = kill_minority(cluster, leader, full);
    MORTAR_TRY(cluster.settle_one("drill.new"));
    for (BrokerNode* broker : away)
        cluster.start(*broker);
    return cluster.await("the other followers are installed again", FREED_WITHIN, [&] {
        return std::ranges::all_of(away, [](BrokerNode* other) {
            return other->is_ready() &&
                   other->broker()->replica_status().quorum_state == QuorumState::HEALTHY;
        });
    });
}

Result<void> free_disk(DrillCluster& cluster, BrokerNode& full, TopicId large, Remedy remedy) {
    const std::string directory = directory_of(large);
    if (remedy == Remedy::DELETE) {
        MORTAR_TRY(cluster.delete_topic("drill.large"));
        return cluster.await("the deletion frees the full follower", FREED_WITHIN, [&] {
            return full.is_ready() && full.has_deleted({large, {}}) &&
                   full.cached_image().names(directory).empty();
        });
    }
    wire::Manage request{
        remedy == Remedy::PURGE ? wire::ManageAction::PURGE : wire::ManageAction::ALTER, UINT8_MAX};
    if (remedy == Remedy::LIMIT) request.policy.max_bytes = 1;
    MORTAR_TRY(cluster.manage("drill.large", request));
    MORTAR_TRY(cluster.await("the purge or the limit frees the full follower", FREED_WITHIN, [&] {
        return read_start_file(full.cached_image(), directory + "/start.mqs").sequence > 0;
    }));
    return cluster.delete_topic("drill.large");
}

}  // namespace

Result<void> drill_full_follower(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    Rng& rng = cluster.rng();
    const TopicId large = MORTAR_TRY(cluster.create_topic("drill.large"));
    const auto remedy = static_cast<Remedy>(rng.below(3));
    MORTAR_TRY(cluster.publish(
        "drill.large", remedy == Remedy::DELETE ? 0 : 2 * scene.params["segment_max_bytes"]));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& full = cluster.draw_other(leader);
    SimDisk& disk = full.node().disk();
    MORTAR_SOMETIMES(true, "drill: a follower's disk stays full");
    cluster.tell("the disk of " + full.name() + " stays full");
    // Others take whatever the journal or retention frees meanwhile.
    disk.faults().fails = [&disk](const DiskOperation& operation) {
        if (operation.op == DiskOp::SPACE)
            disk.faults().capacity_bytes = disk.used_bytes() + FULL_DISK_FREE_BYTES;
        return false;
    };
    cluster.wait(SPACE_SAMPLE_INTERVAL * 2);

    MORTAR_TRY(cluster.create_topic("drill.new"));
    const auto backlog = MORTAR_TRY(cluster.publish("drill.new", scene.window_of_records()));
    if (rng.one_in(2)) MORTAR_TRY(settle_with_bare_majority(cluster, leader, full));
    if (rng.one_in(2)) cluster.restart(leader);
    if (rng.one_in(2)) cluster.restart(full);
    MORTAR_TRY(free_disk(cluster, full, large, remedy));
    MORTAR_TRY(cluster.expect(!has_synced(full, backlog.front()),
                              "a full follower stores no more messages"));
    // As if the topic had been that large.
    disk.faults().fails = nullptr;
    disk.faults().capacity_bytes = DiskFaults{}.capacity_bytes;
    MORTAR_TRY(cluster.await_healthy());
    MORTAR_TRY(cluster.expect(has_synced(full, backlog.back()), "the freed follower catches up"));
    return cluster.delete_topic("drill.new");
}

Result<void> drill_stalled_follower(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_TRY(cluster.create_topic("drill.old"));
    // A follower that has not opened the log refuses its records, which then do not fill the window.
    MORTAR_TRY(cluster.publish("drill.old", 0));
    MORTAR_TRY(cluster.await_healthy());
    // This one is deleted while the follower opens it.
    MORTAR_TRY(cluster.create_topic("drill.young"));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& stalled = cluster.draw_other(leader);
    const LeaderEpoch leader_epoch = leader.replica_view().leader_epoch;
    MORTAR_SOMETIMES(true, "drill: a follower's disk hangs");
    cluster.tell("the disk of " + stalled.name() + " hangs");
    stalled.node().disk().faults().stalled_until = cluster.world().now() + DRILL_STALL;
    MORTAR_TRY(cluster.publish("drill.old", scene.window_of_records()));
    MORTAR_TRY(cluster.create_topic("drill.new", 4));
    // A follower learns nothing from a new leader before it has saved its promise.
    const auto has_failed_over = [&] { return leader.replica_view().leader_epoch != leader_epoch; };
    MORTAR_TRY(
        cluster.await("metadata reaches a follower whose disk hangs", METADATA_ARRIVES_WITHIN, [&] {
            return has_failed_over() ||
                   stalled.broker()->catalog().find_topic("drill.new") != nullptr;
        }));
    MORTAR_TRY(cluster.delete_topic("drill.young"));
    MORTAR_TRY(cluster.delete_topic("drill.old"));
    MORTAR_TRY(cluster.publish("drill.new", scene.window_of_records()));
    MORTAR_TRY(cluster.await_healthy());
    return cluster.delete_topic("drill.new");
}

Result<void> drill_unsynced_follower(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_TRY(cluster.create_topic("drill"));
    const PartitionKey log = MORTAR_TRY(cluster.publish("drill", 0)).back().log;
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& slow = cluster.draw_other(leader);
    MORTAR_SOMETIMES(true, "drill: the only follower reconnects with unsynced records");
    const std::vector<BrokerNode*> away = kill_minority(cluster, leader, slow);
    FileFault& slow_files = slow.node().disk().faults().slow_files;
    slow_files = {.prefix = "journal",
                  .stalled_until = cluster.world().now() + DRILL_STALL,
                  .is_of_syncs_only = true};
    // The checkers compare each OK with the disks.
    for (int attempt = 0; attempt < 2; ++attempt) {
        (void)cluster.publish_first_of(UNSYNCED_PRODUCER, log, milliseconds(400));
        cluster.reset_connections(slow);
    }
    slow_files = {};
    for (BrokerNode* broker : away)
        cluster.start(*broker);
    MORTAR_TRY(cluster.publish_first_of(UNSYNCED_PRODUCER, log, DRILL_STALL * 4));
    MORTAR_TRY(cluster.await_healthy());
    return cluster.delete_topic("drill");
}

Result<void> drill_missing_log(const DrillScene& scene) {
    DrillCluster& cluster = scene.cluster;
    MORTAR_TRY(cluster.create_topic("drill.old"));
    MORTAR_TRY(cluster.publish("drill.old", 0));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& follower = cluster.draw_other(leader);
    const LeaderEpoch leader_epoch = leader.replica_view().leader_epoch;
    MORTAR_SOMETIMES(true, "drill: a follower cannot open a new topic");
    cluster.tell("the metadata of " + follower.name() + " hangs");
    FileFault& slow_files = follower.node().disk().faults().slow_files;
    slow_files = {.prefix = "metadata", .stalled_until = cluster.world().now() + DRILL_STALL};
    MORTAR_TRY(cluster.create_topic("drill.new"));
    MORTAR_TRY(cluster.publish("drill.new", scene.window_of_records()));
    const auto later = MORTAR_TRY(cluster.publish("drill.old", 0));
    MORTAR_TRY(cluster.await("a log that is missing on a follower holds up no other",
                             OTHER_LOG_ARRIVES_WITHIN, [&] {
                                 return leader.replica_view().leader_epoch != leader_epoch ||
                                        has_synced(follower, later.front());
                             }));
    slow_files = {};
    MORTAR_TRY(cluster.delete_topic("drill.old"));
    return cluster.delete_topic("drill.new");
}

}  // namespace mortar::sim
