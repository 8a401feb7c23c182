// Disks that stay full until the operator removes data, with the production sizes of the reserve and the journal.
#include <algorithm>
#include <array>

#include "core/produce/admission.h"
#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/test_client.h"

namespace mortar::sim {
namespace {

constexpr std::size_t FILLER_COUNT = 32;
constexpr std::size_t FILLER_VALUE_BYTES = 8'000;
constexpr std::uint64_t FILLER_BYTES = FILLER_COUNT * FILLER_VALUE_BYTES;
// Nothing, less than an election may use, and less than the reserve of the metadata.
constexpr std::array<std::uint64_t, 3> FREE_BYTES_WHEN_FULL = {0, 3u << 20, 32u << 20};
constexpr Duration REMEDY_WORKS_WITHIN = seconds(30);

// The space that a start needs is not scaled down, so what provides it and competes for it cannot be either.
void use_production_reserve(BrokerOptions& options) {
    options.reserve_bytes = RESERVE_BYTES_DEFAULT;
    options.journal = {.direct_bytes = 256u << 10};  // so that a few large messages fill it
    options.tail_cache_bytes = TAIL_CACHE_BYTES_DEFAULT;
}

// As if the removed topics had been that large.
void enlarge_disks(DrillCluster& cluster) {
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().capacity_bytes = DiskFaults{}.capacity_bytes;
}

std::uint64_t largest_replica_bytes(DrillCluster& cluster, PartitionKey log) {
    const std::string directory = partition_folder(log.topic_id.value, 0);
    std::uint64_t largest = 0;
    for (const auto& broker : cluster.brokers()) {
        const SimDisk& disk = broker->node().disk();
        std::uint64_t bytes = 0;
        for (const std::string& path : log_files(disk, directory, ".seg"))
            bytes += disk.cached_read_part(path, 0, FILLER_BYTES).size();
        largest = std::max(largest, bytes);
    }
    return largest;
}

Result<void> expect_freed(DrillCluster& cluster, PartitionKey log, const std::string& topic) {
    const MonoTime limit = cluster.world().now() + REMEDY_WORKS_WITHIN;
    const auto is_freed = [&] { return largest_replica_bytes(cluster, log) < FILLER_BYTES / 2; };
    while (!is_freed() && cluster.world().now() < limit)
        cluster.wait(milliseconds(500));
    return cluster.expect(is_freed(), "the " + topic + " topic frees space on every full disk");
}

Result<void> apply_remedy(DrillCluster& cluster, TestClient& client, const std::string& topic) {
    if (topic == "deleted") return cluster.delete_topic(topic);
    if (topic == "limited") return client.set_policy(topic, {.max_bytes = 1});
    MORTAR_TRY(client.purge(topic));
    return {};
}

// There is no better node to lead.
Result<void> fill_all_disks(Site& site) {
    DrillCluster& cluster = site.cluster();
    Rng& rng = cluster.rng();
    TestClient client(cluster);
    std::array<std::string, 3> topics = {"deleted", "purged", "limited"};
    std::rotate(topics.begin(), topics.begin() + rng.below(topics.size()), topics.end());
    std::map<std::string, PartitionKey> logs;
    for (const std::string& topic : topics) {
        logs[topic] = MORTAR_TRY(client.create_topic(topic));
        MORTAR_TRY(client.publish(logs[topic], FILLER_COUNT, FILLER_VALUE_BYTES));
    }
    const PartitionKey kept = MORTAR_TRY(client.create_topic("kept"));
    const Sequence first = MORTAR_TRY(site.publish("kept")).sequence;
    MORTAR_TRY(client.seek("kept", "abandoned", first));
    for (const auto& broker : cluster.brokers()) {
        // A clean shutdown moves the records from the journal to segments.
        MORTAR_TRY(site.stop(*broker));
        broker->configure = use_production_reserve;
    }
    MORTAR_TRY(site.restart_all());
    cluster.wait(SPACE_SAMPLE_INTERVAL * 2);

    const std::uint64_t free_bytes =
        FREE_BYTES_WHEN_FULL.at(rng.below(FREE_BYTES_WHEN_FULL.size()));
    for (const auto& broker : cluster.brokers()) {
        SimDisk& disk = broker->node().disk();
        disk.faults().capacity_bytes = disk.used_bytes() + free_bytes;
    }
    cluster.wait(SPACE_SAMPLE_INTERVAL * 2);
    MORTAR_TRY(cluster.expect(!cluster.publish_first_of(ProducerId(99), kept, seconds(1)).ok(),
                              "a full cluster refuses messages"));
    for (const auto& broker : cluster.brokers()) {
        if (rng.one_in(2)) cluster.restart(*broker);
    }
    for (const std::string& topic : topics) {
        MORTAR_TRY(cluster.expect(largest_replica_bytes(cluster, logs[topic]) >= FILLER_BYTES,
                                  "a full node removes nothing unasked"));
        MORTAR_TRY(apply_remedy(cluster, client, topic));
        MORTAR_TRY(expect_freed(cluster, logs[topic], topic));
    }
    // A group can hold messages, so moving and deleting it are remedies too.
    MORTAR_TRY(client.seek("kept", "abandoned", first.next()));
    MORTAR_TRY(client.delete_group("abandoned"));

    enlarge_disks(cluster);
    MORTAR_TRY(site.publish("kept"));
    return site.fail_over();
}

// 8 MiB, spread so that all of it waits in the journal for its write-back.
Result<void> publish_spread(TestClient& client) {
    constexpr std::uint16_t PARTITION_COUNT = 16;
    const PartitionKey log = MORTAR_TRY(client.create_topic("spread", PARTITION_COUNT));
    for (int round = 0; round < 8; ++round) {
        for (std::uint16_t i = 0; i < PARTITION_COUNT; ++i)
            MORTAR_TRY(client.publish(sibling(log, i), 1, 64u << 10));
    }
    return {};
}

bool fails_during_write_back(DrillCluster& cluster, BrokerNode& broker) {
    const MonoTime limit = cluster.world().now() + JournalOptions().clean_interval + seconds(5);
    while (cluster.world().now() < limit) {
        cluster.wait(seconds(1));
        if (!broker.is_ready()) return true;
        const NodeStatus status = broker.broker()->node_status();
        if (status.closed_partition_count > 0 || (status.storage && status.storage->is_failing))
            return true;
    }
    return false;
}

Result<void> fill_before_the_write_back(Site& site) {
    DrillCluster& cluster = site.cluster();
    TestClient client(cluster);
    // The first cleaning after a start comes early.
    cluster.wait(seconds(4));
    MORTAR_TRY(publish_spread(client));
    BrokerNode& full = cluster.draw_other(*MORTAR_TRY(cluster.await_healthy()));
    SimDisk& disk = full.node().disk();
    const std::uint64_t used_bytes = disk.faults().capacity_bytes = disk.used_bytes();
    MORTAR_TRY(cluster.expect(!fails_during_write_back(cluster, full),
                              "a write-back without room closes no log"));
    if (cluster.rng().one_in(2)) {
        MORTAR_TRY(client.purge("spread"));
    } else {
        // Replayed records that the cache cannot hold keep their log from opening.
        full.configure = [](BrokerOptions& options) {
            use_production_reserve(options);
            options.tail_cache_bytes = 1;
        };
        if (cluster.rng().one_in(2)) cluster.restart(full);
        MORTAR_TRY(cluster.delete_topic("spread"));
    }
    return cluster.await("a node is freed without room for its write-back", REMEDY_WORKS_WITHIN * 2,
                         [&] { return disk.used_bytes() + RESERVE_BYTES_DEFAULT < used_bytes; });
}

// The follower lacks more than it has room for, and no leader serves without it.
Result<void> elect_with_a_full_follower(Site& site) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& full = *cluster.brokers().back();
    SimDisk& disk = full.node().disk();
    disk.faults().capacity_bytes = disk.used_bytes() + (6u << 20);
    cluster.wait(seconds(4));
    TestClient client(cluster);
    MORTAR_TRY(publish_spread(client));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_leader(REMEDY_WORKS_WITHIN));
    cluster.kill(leader);
    MORTAR_TRY(cluster.expect(!fails_during_write_back(cluster, full),
                              "a node fetches no more than it can write back"));
    cluster.start(leader);
    return cluster.delete_topic("spread");
}

}  // namespace

Result<void> accept_full_disks(Site& site) {
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(fill_all_disks(site));
    MORTAR_TRY(cluster.rng().one_in(2) ? fill_before_the_write_back(site)
                                       : elect_with_a_full_follower(site));
    enlarge_disks(cluster);
    MORTAR_TRY(cluster.await_healthy());
    return site.expect_acknowledged();
}

}  // namespace mortar::sim
