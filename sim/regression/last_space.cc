// Another program takes all free space before the node has noticed.
#include "core/produce/admission.h"
#include "sim/acceptance/test_client.h"
#include "sim/regression/regression.h"
#include "sim/regression/steps.h"
#include "sim/regression/watches.h"

namespace mortar::sim {

Result<void> fill_a_disk_before_a_journal_round(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, [](BrokerOptions& options) {
        with_default_sizes(options);
        options.reserve_bytes = RESERVE_BYTES_DEFAULT;
    }));
    BrokerNode& full = *started.follower;
    SimDisk& disk = full.node().disk();
    TestClient client(cluster);
    MORTAR_TRY(client.publish(started.log));
    // The first cleaning after a start comes early.
    cluster.wait(seconds(4));
    // A follower takes no messages after a sample that shows a full disk, so the script begins right after one.
    bool is_sampled = false;
    disk.set_operation_hook([&is_sampled](OperationPoint point, const DiskOperation& operation) {
        is_sampled =
            is_sampled || (point == OperationPoint::AFTER && operation.op == DiskOp::SPACE);
    });
    const Result<void> sampled = cluster.step_until("space is sampled", [&] { return is_sampled; });
    disk.set_operation_hook(nullptr);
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

}  // namespace mortar::sim
