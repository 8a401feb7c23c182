// The disks of all nodes stay full, so there is no better node to lead. Each remedy must still free space on each of them.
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
    options.journal = {};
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

}  // namespace

Result<void> accept_full_disks(Site& site) {
    DrillCluster& cluster = site.cluster();
    Rng& rng = cluster.rng();
    TestClient client(cluster);
    std::array<std::string, 3> topics = {"deleted", "purged", "limited"};
    std::ranges::rotate(topics, topics.begin() + rng.below(topics.size()));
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

    // As if the topics had been that large.
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().capacity_bytes = DiskFaults{}.capacity_bytes;
    MORTAR_TRY(site.publish("kept"));
    MORTAR_TRY(site.fail_over());
    return site.expect_acknowledged();
}

}  // namespace mortar::sim
