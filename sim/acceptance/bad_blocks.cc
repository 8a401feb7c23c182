// Read errors that last: a bad sector, which goes only with its file, and volumes that cannot be read at all.
#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "sim/base/phases.h"

namespace mortar::sim {
namespace {

constexpr int ALARM_CHECKER = 24;
constexpr const char* BAD_BLOCK_TOPIC = "blocks";
constexpr Duration BAD_BLOCK_SCRUB_PAUSE = seconds(2);

// The result stays true until another file has taken that name.
std::shared_ptr<bool> break_block(SimDisk& disk, const std::string& path, std::uint64_t offset) {
    auto is_bad = std::make_shared<bool>(true);
    disk.faults().fails = [is_bad, path, offset](const DiskOperation& operation) {
        if (operation.op == DiskOp::RENAME && operation.to_path == path) *is_bad = false;
        return *is_bad && operation.op == DiskOp::READ && operation.path == path &&
               operation.file_offset < offset + PAGE_BYTES &&
               offset < operation.file_offset + operation.bytes;
    };
    return is_bad;
}

void break_volume(BrokerNode& broker, std::string_view ending = {}) {
    broker.node().disk().faults().fails = [ending](const DiskOperation& operation) {
        return operation.op == DiskOp::READ && operation.path.starts_with("topics/") &&
               operation.path.ends_with(ending);
    };
}

Result<void> expect_readable(Site& site) {
    MORTAR_TRY(site.cluster().await_healthy());
    MORTAR_TRY(site.expect_acknowledged());
    return site.cluster().settle_one(BAD_BLOCK_TOPIC);
}

Result<void> repair_bad_block(Site& site, const std::string& directory, bool is_at_start) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& broker = cluster.rng().one_in(2) ? leader : cluster.draw_other(leader);
    if (is_at_start) MORTAR_TRY(site.stop(broker));
    SimDisk& disk = broker.node().disk();
    const std::vector<std::string> segments = log_files(disk, directory, ".seg");
    const std::string& path = segments.at(cluster.rng().below(segments.size()));
    // The header, or one of the first records.
    const std::shared_ptr<bool> is_bad =
        break_block(disk, path, cluster.rng().below(2) * PAGE_BYTES);
    site.note_bad_block(broker, path);
    if (is_at_start) cluster.start(broker);
    MORTAR_TRY(cluster.await("a segment with an unreadable block is replaced", CATCH_UP_WITHIN,
                             [&is_bad] { return !*is_bad; }));
    return expect_readable(site);
}

// No peer can help, and nothing may be given up.
Result<void> outlast_errors_on_all_nodes(Site& site) {
    DrillCluster& cluster = site.cluster();
    const bool is_at_start = cluster.rng().one_in(2);
    const std::string_view ending = cluster.rng().one_in(3) ? "" : ".seg";
    for (const auto& broker : cluster.brokers()) {
        break_volume(*broker, ending);
        if (is_at_start) cluster.restart(*broker);
    }
    cluster.wait(BAD_BLOCK_SCRUB_PAUSE * 2);
    std::vector<PathFaultId> cuts;
    if (BrokerNode* leader = cluster.leader()) cuts = cluster.isolate(*leader);
    cluster.wait(seconds(3));
    cluster.heal(cuts);
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().fails = nullptr;
    return expect_readable(site);
}

Result<void> leave_unreadable_volume(Site& site) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    break_volume(leader);
    MORTAR_TRY(cluster.await("a leader that cannot read hands over", CATCH_UP_WITHIN, [&] {
        return cluster.leader() != nullptr && cluster.leader() != &leader;
    }));
    MORTAR_TRY(cluster.settle_one(BAD_BLOCK_TOPIC));
    leader.node().disk().faults().fails = nullptr;
    return expect_readable(site);
}

}  // namespace

Result<void> accept_bad_blocks(Site& site) {
    DrillCluster& cluster = site.cluster();
    const TopicId topic_id = MORTAR_TRY(cluster.create_topic(BAD_BLOCK_TOPIC));
    cluster.wait(seconds(1));  // until the followers have converted their directories
    MORTAR_TRY(site.publish(BAD_BLOCK_TOPIC));
    MORTAR_TRY(cluster.publish(BAD_BLOCK_TOPIC, 80u << 10));
    MORTAR_TRY(site.publish(BAD_BLOCK_TOPIC));
    MORTAR_TRY(cluster.await_healthy());
    for (const auto& broker : cluster.brokers()) {
        broker->configure = [](BrokerOptions& options) {
            options.care.scrub_pause = BAD_BLOCK_SCRUB_PAUSE;
        };
        MORTAR_TRY(site.stop(*broker));
    }
    MORTAR_TRY(site.restart_all());
    for (const bool is_at_start : {false, true})
        MORTAR_TRY(repair_bad_block(site, partition_folder(topic_id.value, 0), is_at_start));
    site.excuse(ALARM_CHECKER, "a volume cannot be read for a while");
    return cluster.rng().one_in(3) ? leave_unreadable_volume(site)
                                   : outlast_errors_on_all_nodes(site);
}

}  // namespace mortar::sim
