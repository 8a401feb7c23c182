// The drills in which a node loses a part of its data at the worst moment: through an operator's slip, or through its disk.
#include <span>

#include "core/base/assert.h"
#include "nemesis/log_files.h"
#include "sim/base/phases.h"
#include "sim/drill/site.h"

namespace mortar::sim {
namespace {

constexpr const char* REBUILT_TOPIC = "drill";
// Several elections could fail or succeed in it.
constexpr Duration WATCHED_FOR = seconds(5);

std::string draw_removed_path(Rng& rng, PartitionKey log) {
    const std::string paths[] = {
        "topics",   partition_folder(log.topic_id.value, log.partition.value),
        "metadata", "journal",
        "replica",  "identity"};
    return paths[rng.below(std::size(paths))];
}

// The last blocks of the log's newest segment, or of the journal, turn to zeros or are cut off.
Result<void> lose_tail(DrillCluster& cluster, BrokerNode& broker, PartitionKey log,
                       bool is_in_segment) {
    Site::power_off(broker);
    SimDisk& disk = broker.node().disk();
    const std::vector<std::string> files =
        is_in_segment
            ? log_files(disk, partition_folder(log.topic_id.value, log.partition.value), ".seg")
            : log_files(disk, "journal", ".jnl");
    MORTAR_TRY(cluster.expect(!files.empty(), "an acknowledged message is in a file"));
    const ByteVector bytes = disk.durable_read(files.back()).value();
    MORTAR_TRY(cluster.expect(begins_with_blocks(bytes), "a new cluster writes whole blocks"));
    const std::uint64_t offset = (written_bytes(bytes) - 1) / PAGE_BYTES * PAGE_BYTES;
    cluster.tell(broker.name() + " loses the end of " + files.back());
    if (cluster.rng().one_in(2)) {
        disk.shorten(files.back(), offset);
    } else {
        disk.overwrite(files.back(), offset, ByteVector(bytes.size() - offset));
    }
    return {};
}

Result<void> start_with_topic(DrillCluster& cluster) {
    for (const auto& broker : cluster.brokers())
        cluster.start(*broker);
    // A follower converts its directory a moment after the leader has raised the format.
    MORTAR_TRY(cluster.await_healthy());
    cluster.wait(seconds(2));
    MORTAR_TRY(cluster.create_topic(REBUILT_TOPIC));
    MORTAR_TRY(cluster.publish(REBUILT_TOPIC, cluster.rng().one_in(2) ? 16u << 10 : 0));
    MORTAR_TRY(cluster.await_healthy());
    return {};
}

// The node rejoins its leader, and loses power before it has synced what it is sent again.
void rejoin_without_syncing(DrillCluster& cluster, BrokerNode& broker) {
    cluster.start(broker);
    const MonoTime limit = cluster.world().now() + HEALED_SERVICE_WITHIN;
    while (!broker.is_ready() && cluster.world().step(limit)) {
    }
    FileFault& slow_files = broker.node().disk().faults().slow_files;
    slow_files = {.prefix = "journal",
                  .stalled_until = cluster.world().now() + WATCHED_FOR,
                  .is_of_syncs_only = true};
    cluster.wait(seconds(2));
    Site::power_off(broker);
    slow_files = {};
}

using Loss = std::function<Result<void>(BrokerNode&, PartitionKey)>;

// A bare majority holds a message. One of its nodes suffers the loss, while the others are away.
Result<void> survive(Site& site, Duration delay, const Loss& lose) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    std::vector<BrokerNode*> nodes = cluster.draw_others(leader);
    nodes.push_back(&leader);
    const auto behind = std::span(nodes).first(cluster.minority_count());
    const auto away = std::span(nodes).last(cluster.minority_count());
    BrokerNode& rebuilt = *nodes.at(behind.size());
    for (BrokerNode* broker : behind)
        cluster.kill(*broker);
    const DrillCluster::Stored last = MORTAR_TRY(site.publish(REBUILT_TOPIC));
    cluster.wait(delay);

    MORTAR_TRY(lose(rebuilt, last.log));
    for (BrokerNode* broker : away)
        cluster.kill(*broker);
    cluster.start(rebuilt);
    for (BrokerNode* broker : behind)
        cluster.start(*broker);
    cluster.wait(WATCHED_FOR);
    MORTAR_TRY(
        cluster.expect(cluster.leader() == nullptr || site.holds_acknowledged(*cluster.leader()),
                       "no node leads without an acknowledged message"));

    for (BrokerNode* broker : away)
        cluster.start(*broker);
    if (site.take_exit(rebuilt)) {
        MORTAR_SOMETIMES(true, "drill: a broker refuses a directory that lacks a part");
        cluster.kill(rebuilt);
        cluster.start(rebuilt, true);
    }
    cluster.kill(*MORTAR_TRY(cluster.await_healthy()));
    return site.expect_acknowledged();
}

enum class Tail : std::uint8_t { OF_SEGMENT, OF_JOURNAL, OF_JOURNAL_THEN_REJOINS };

// The manifest knows of records in the lost files, but not of the last one, which skipped the journal.
Result<void> survive_lost_segments(const DrillScene& scene, bool loses_all) {
    std::uint64_t segment_bytes = 32u << 10;
    const auto site = std::make_unique<Site>(scene);
    DrillCluster& cluster = site->cluster();
    for (const auto& broker : cluster.brokers()) {
        broker->configure = [&segment_bytes](BrokerOptions& options) {
            options.config.segment_max_bytes = segment_bytes;
            options.journal = {.clean_interval = seconds(1), .direct_bytes = 1};
        };
    }
    const auto lose = [&](BrokerNode& broker, PartitionKey log) {
        const std::string directory = partition_folder(log.topic_id.value, log.partition.value);
        return site->remove(
            broker,
            loses_all ? directory : log_files(broker.node().disk(), directory, ".seg").back());
    };
    const auto run = [&]() -> Result<void> {
        MORTAR_TRY(start_with_topic(cluster));
        MORTAR_TRY(cluster.publish(REBUILT_TOPIC, segment_bytes));
        // The last message must not begin a segment: the fault budget excludes the loss of one that no manifest knows.
        segment_bytes = 1u << 20;
        MORTAR_TRY(site->restart_all());
        MORTAR_TRY(cluster.publish(REBUILT_TOPIC, 0));
        cluster.wait(seconds(3));
        return survive(*site, {}, lose);
    };
    return site->finish(run());
}

Result<void> survive_lost_tail(const DrillScene& scene, Tail tail) {
    const auto site = std::make_unique<Site>(scene);
    DrillCluster& cluster = site->cluster();
    for (const auto& broker : cluster.brokers()) {
        broker->configure = [tail](BrokerOptions& options) {
            options.journal = {};
            if (tail == Tail::OF_SEGMENT) options.journal.direct_bytes = 1;
        };
    }
    const auto lose = [&](BrokerNode& broker, PartitionKey log) -> Result<void> {
        MORTAR_TRY(lose_tail(cluster, broker, log, tail == Tail::OF_SEGMENT));
        if (tail == Tail::OF_JOURNAL_THEN_REJOINS) rejoin_without_syncing(cluster, broker);
        return {};
    };
    const auto run = [&]() -> Result<void> {
        MORTAR_TRY(start_with_topic(cluster));
        // A log's first records go through the journal, which would reveal the loss of their block.
        MORTAR_TRY(cluster.publish(REBUILT_TOPIC, 0));
        MORTAR_TRY(cluster.await_healthy());
        return survive(*site, {}, lose);
    };
    return site->finish(run());
}

}  // namespace

Result<void> drill_rebuild(const DrillScene& scene) {
    MORTAR_SOMETIMES(true, "drill: a part of a node's data is removed");
    const auto site = std::make_unique<Site>(scene);
    DrillCluster& cluster = site->cluster();
    const auto remove = [&](BrokerNode& broker, PartitionKey log) {
        return site->remove(broker, draw_removed_path(cluster.rng(), log));
    };
    const auto run = [&]() -> Result<void> {
        MORTAR_TRY(start_with_topic(cluster));
        // Until a manifest names the log, the fault budget excludes the loss of its whole directory (docs/storage.md).
        cluster.wait(milliseconds(static_cast<std::int64_t>(scene.params["journal_clean_ms"])) +
                     seconds(1));
        return survive(*site, milliseconds(cluster.rng().between(0, 3'000)), remove);
    };
    return site->finish(run());
}

Result<void> drill_lost_tail(const DrillScene& scene) {
    MORTAR_SOMETIMES(true, "drill: a node loses its last synced blocks");
    MORTAR_TRY(survive_lost_tail(scene, Tail::OF_SEGMENT));
    MORTAR_TRY(survive_lost_tail(scene, Tail::OF_JOURNAL));
    MORTAR_TRY(survive_lost_tail(scene, Tail::OF_JOURNAL_THEN_REJOINS));
    MORTAR_TRY(survive_lost_segments(scene, true));
    return survive_lost_segments(scene, false);
}

}  // namespace mortar::sim
