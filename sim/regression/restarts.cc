// A node restarts on files that an interrupted operation has left.
#include <algorithm>

#include "core/log/log_start.h"
#include "core/log/whole_file.h"
#include "core/replica/promise.h"
#include "nemesis/log_files.h"
#include "sim/regression/regression.h"
#include "sim/regression/steps.h"

namespace mortar::sim {
namespace {

// The process dies before it has synced the directory, and the page cache keeps the new file.
Result<void> kill_after_rename_to(Site& site, BrokerNode& broker, const std::string& path) {
    bool is_renamed = false;
    site.observe_disk(broker, [&](OperationPoint point, const DiskOperation& operation) {
        is_renamed = is_renamed || (point == OperationPoint::AFTER && operation.to_path == path);
    });
    Result<void> renamed =
        site.cluster().step_until(path + " is replaced", [&] { return is_renamed; });
    site.observe_disk(broker, nullptr);
    broker.node().kill();
    return renamed;
}

void corrupt_metadata_logs(SimDisk& disk) {
    for (const std::string& path : log_files(disk, "metadata", ".mml"))
        disk.flip_bit(path, 0, 0);
}

}  // namespace

// As a repair from a peer that has not trimmed yet leaves it: the log is whole again from its first record.
Result<void> restart_with_a_corrupt_start_file(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, without_journaling));
    SimDisk& disk = started.follower->node().disk();
    const auto write = [&](Fiber& fiber) -> Result<void> {
        MORTAR_TRY(replace_file(fiber, disk, started.directory, START_FILE_NAME, ByteVector(64)));
        return {};
    };
    MORTAR_TRY(cluster.call(started.follower->node(), "a start file is written", write));
    cluster.restart(*started.follower);
    MORTAR_TRY(cluster.await_healthy());
    return cluster.expect(!disk.durable_read(join_path(started.directory, START_FILE_NAME)),
                          "a healthy node has no corrupt start file");
}

Result<void> restart_before_a_repair_is_durable(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(
        site, [](BrokerOptions& options) { options.care.scrub_pause = seconds(2); }));
    BrokerNode& killed = *started.follower;
    MORTAR_TRY(cluster.publish(SCRIPT_TOPIC, 128u << 10));
    MORTAR_TRY(cluster.await_healthy());
    MORTAR_TRY(site.stop(killed));
    SimDisk& disk = killed.node().disk();
    const std::string first = log_files(disk, started.directory, ".seg").at(0);
    disk.flip_bit(first, PAGE_BYTES + 40, 0);
    cluster.start(killed);
    MORTAR_TRY(kill_after_rename_to(site, killed, first));
    cluster.restart(killed);
    MORTAR_TRY(cluster.await_healthy());
    return cluster.expect(site.holds_acknowledged(killed),
                          "the repair of a healthy node is durable");
}

Result<void> restart_before_a_quarantine_is_durable(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(
        site, [](BrokerOptions& options) { options.config.metadata_snapshot_records = 1'024; }));
    BrokerNode& killed = *started.follower;
    MORTAR_TRY(site.stop(killed));
    SimDisk& disk = killed.node().disk();
    corrupt_metadata_logs(disk);
    cluster.start(killed);
    MORTAR_TRY(kill_after_rename_to(site, killed, "metadata/quarantine/1/quarantine-1.txt"));
    cluster.restart(killed);
    MORTAR_TRY(cluster.await_healthy());
    return cluster.expect(!disk.durable_read("metadata/quarantine-1.txt"),
                          "a power loss cannot quarantine repaired metadata again");
}

// The node learns of the topic's creation and its deletion together, and so never opens the log.
Result<void> restart_with_corrupt_metadata_after_a_deletion(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site));
    BrokerNode& corrupt = *started.follower;
    MORTAR_TRY(site.stop(corrupt));
    MORTAR_TRY(cluster.delete_topic(SCRIPT_TOPIC));
    SimDisk& disk = corrupt.node().disk();
    MORTAR_TRY(cluster.expect(!disk.cached_names(started.directory).empty(), "the log has files"));
    corrupt_metadata_logs(disk);
    cluster.start(corrupt);
    MORTAR_TRY(cluster.await_healthy());
    return cluster.await("a repaired node removes a deleted topic", seconds(5),
                         [&] { return disk.cached_names(started.directory).empty(); });
}

// The disk cannot even create an empty file, so a file of the deleted log is renamed to the marker.
Result<void> lose_power_after_a_file_became_a_commit_marker(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, without_journaling));
    SimDisk& disk = started.follower->node().disk();
    disk.faults().capacity_bytes = 0;
    disk.faults().creation_needs_space = true;
    MORTAR_TRY(cluster.delete_topic(SCRIPT_TOPIC));
    MORTAR_TRY(cluster.step_until("a full node removes a deleted log",
                                  [&] { return disk.durable_names(started.directory).empty(); }));
    const auto is_marker = [](const std::string& name) { return name.starts_with("committed-"); };
    return cluster.expect(std::ranges::any_of(disk.durable_names("metadata"), is_marker),
                          "the commit of a deletion is durable before the log is removed");
}

// The node has saved the deletion's commit in a marker, and could store neither the deletion nor a new manifest.
Result<void> restart_after_a_deletion_on_a_full_disk(Site& site) {
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site));
    BrokerNode& full = *started.follower;
    MORTAR_TRY(site.stop(full));
    cluster.start(full);
    MORTAR_TRY(cluster.await_healthy());
    SimDisk& disk = full.node().disk();
    disk.faults().capacity_bytes = 0;
    disk.faults().failed_sync = FailedSync::PAGES_GONE;
    disk.faults().failing_files = {
        .prefix = "metadata/log", .error_per_mille = 1'000, .is_of_syncs_only = true};
    disk.faults().slow_files = {.prefix = "metadata/log", .delay = seconds(1)};
    MORTAR_TRY(cluster.delete_topic(SCRIPT_TOPIC));
    MORTAR_TRY(cluster.step_until("a full node removes a deleted log",
                                  [&] { return disk.durable_names(started.directory).empty(); }));
    cluster.kill(full);
    disk.faults() = {};
    const std::vector<PathFaultId> isolation = cluster.isolate(full);
    cluster.start(full);
    MORTAR_TRY(cluster.step_until("the node starts", [&] { return full.is_ready(); }));
    const std::optional<TopicStatus> topic = full.broker()->topic(SCRIPT_TOPIC);
    MORTAR_TRY(cluster.expect(topic && !topic->partitions.at(0).is_quarantined,
                              "a log that was removed is not reported as lost"));
    const Promise state = MORTAR_TRY(decode_promise(disk.durable_read("replica/state").value()));
    MORTAR_TRY(
        cluster.expect(Got(std::ranges::count(state.marks, LogMark{started.log, true, {}})) == 1,
                       "a missing log, which may be removed or lost, is uncertain"));
    cluster.kill(*started.leader);
    cluster.heal(isolation);
    MORTAR_TRY(cluster.await_leader(seconds(10)));
    cluster.start(*started.leader);
    MORTAR_TRY(cluster.await_healthy());
    return {};
}

}  // namespace mortar::sim
