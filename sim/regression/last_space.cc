// Journal rounds that find no free space, and are repeated in a spare file.
#include "core/produce/admission.h"
#include "sim/acceptance/test_client.h"
#include "sim/regression/regression.h"
#include "sim/regression/steps.h"
#include "sim/regression/watches.h"

namespace mortar::sim {
namespace {

void with_default_reserve(BrokerOptions& options) {
    with_default_sizes(options);
    options.reserve_bytes = RESERVE_BYTES_DEFAULT;
}

}  // namespace

// Another program takes all free space before the node has noticed.
Result<void> fill_a_disk_before_a_journal_round(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, with_default_reserve));
    BrokerNode& full = *started.follower;
    SimDisk& disk = full.node().disk();
    TestClient client(cluster);
    MORTAR_TRY(client.publish(started.log));
    // The first cleaning after a start comes early.
    cluster.wait(seconds(4));
    // A follower takes no messages after a sample that shows a full disk, so the script begins right after one.
    bool is_sampled = false;
    site.observe_disk(full, [&is_sampled](OperationPoint point, const DiskOperation& operation) {
        is_sampled =
            is_sampled || (point == OperationPoint::AFTER && operation.op == DiskOp::SPACE);
    });
    const Result<void> sampled = cluster.step_until("space is sampled", [&] { return is_sampled; });
    site.observe_disk(full, nullptr);
    MORTAR_TRY(sampled);
    cluster.wait(SPACE_SAMPLE_INTERVAL / 10);
    disk.faults().capacity_bytes = 0;

    const LoggedEvents logged(full);
    // The journal's file has some zeros to overwrite.
    for (int i = 0; i < 100 && !logged.has("journal_write_failed"); ++i)
        MORTAR_TRY(client.publish(started.log, 1, 32u << 10));
    MORTAR_TRY(cluster.expect(logged.has("journal_write_failed"), "a round finds no space"));
    bool has_closed_log = false;
    const MonoTime limit = cluster.world().now() + SPACE_SAMPLE_INTERVAL / 2;
    while (!has_closed_log && cluster.world().step(limit))
        has_closed_log = full.is_ready() && full.broker()->node_status().closed_partition_count > 0;
    MORTAR_TRY(cluster.expect(!has_closed_log, "a round without space closes no log"));
    return cluster.expect(logged.has("spare_file_used"), "the round is repeated in a spare file");
}

// An election needs a full follower, which lacks several spare files' worth. Its journal is slow, so that space is sampled while
// records wait for their round, and the disk is probed while the journal's file is being replaced.
Result<void> fetch_into_a_slow_spare_file(Site& site) {
    constexpr std::uint16_t PARTITION_COUNT = 16;
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, with_default_reserve));
    BrokerNode& full = *started.follower;
    SimDisk& disk = full.node().disk();
    TestClient client(cluster);
    const PartitionKey log = MORTAR_TRY(client.create_topic("spread", PARTITION_COUNT));
    // The first cleaning after a start comes early.
    cluster.wait(seconds(4));
    disk.faults().capacity_bytes = disk.used_bytes();
    cluster.wait(SPACE_SAMPLE_INTERVAL * 2);
    for (int round = 0; round < 8; ++round) {
        for (std::uint16_t i = 0; i < PARTITION_COUNT; ++i)
            MORTAR_TRY(client.publish(sibling(log, i), 1, 64u << 10));
    }

    disk.faults().slow_files = {.prefix = "journal", .part = ".jnl", .delay = milliseconds(400)};
    const LoggedEvents logged(full);
    cluster.kill(*started.leader);
    const MonoTime limit = cluster.world().now() + seconds(20);
    while (cluster.world().now() < limit) {
        cluster.wait(milliseconds(100));
        MORTAR_TRY(cluster.expect(full.is_ready(), "the full node keeps running"));
        const NodeStatus status = full.broker()->node_status();
        MORTAR_TRY(cluster.expect(Got(status.closed_partition_count) == 0,
                                  "a node fetches no more than a spare file holds"));
        MORTAR_TRY(cluster.expect(status.storage && !status.storage->is_failing,
                                  "a disk that only lacks space does not count as failing"));
    }
    MORTAR_TRY(cluster.expect(logged.has("journal_write_failed") && logged.has("spare_file_used"),
                              "a round finds no space, and is repeated in a spare file"));
    disk.faults().slow_files = {};
    disk.faults().capacity_bytes = DiskFaults{}.capacity_bytes;
    cluster.start(*started.leader);
    MORTAR_TRY(cluster.await_healthy());
    return site.expect_acknowledged();
}

}  // namespace mortar::sim
