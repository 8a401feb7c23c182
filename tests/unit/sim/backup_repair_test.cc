// A backup meets a log that is corrupt on the leader, and that a follower can repair.
#include "core/partition/partition.h"
#include "nemesis/log_files.h"
#include "sim/acceptance/test_client.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::backup_repair_test {
namespace {

using BackupDuringRepair = ClusterFixture;

TEST_F(BackupDuringRepair, waits_for_the_repair) {
    for (const auto& broker : state.brokers) {
        broker->configure = [](BrokerOptions& changed) {
            changed.journal = {.direct_bytes = 1};
            changed.tail_cache_bytes = 1;
            changed.care.scrub_pause = milliseconds(100);
        };
    }
    BrokerNode& leader = *start_brokers().value();
    TestClient client(cluster);
    const PartitionKey log = client.create_topic("t").value();
    for (int i = 0; i < 20; ++i)
        ASSERT_TRUE(client.publish(log, 1, 4000).ok());
    cluster.wait(seconds(5));

    SimDisk& disk = leader.node().disk();
    disk.flip_bit(log_files(disk, partition_folder(log.topic_id.value, 0), ".seg").at(0), 5000, 0);
    const auto is_quarantined = [&] { return leader.broker()->partition(log)->is_quarantined(); };
    ASSERT_TRUE(cluster.step_until("the scrub", is_quarantined).ok());
    // The repair cannot finish before the backup has reached the log.
    disk.faults().slow_files = {.prefix = partition_folder(log.topic_id.value, 0),
                                .stalled_until = cluster.world().now() + milliseconds(200)};

    const Result<ByteVector> archive = cluster.take_backup();
    ASSERT_TRUE(archive.ok()) << archive.error().to_string();
    EXPECT_GT(archive->size(), 20u * 4000);
}

}  // namespace
}  // namespace mortar::sim::backup_repair_test
