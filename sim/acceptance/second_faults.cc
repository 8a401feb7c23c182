// Two nodes hold the newest messages. One of them is down, and the other returns with faults in any of its files.
// Then it loses every trace of a new topic, a node returns from an old disk image, every replica of a segment is corrupt in another
// place, and the newest metadata log is lost. Last, the leader loses power in the middle of a write while a node is away.
#include <fmt/format.h>

#include <algorithm>

#include "core/log/journal_format.h"
#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/test_client.h"

namespace mortar::sim {
namespace {

// A lease and a few attempts at an election.
constexpr Duration ELECTION_WAIT = seconds(5);
// The fault budget covers the loss of a whole segment once the journal's manifest does.
constexpr Duration MANIFEST_WAIT = seconds(31);
// A broker must refuse to start on a file with an unknown version.
constexpr std::size_t VERSION_END = 6;

enum class FileCorruption : std::uint8_t { REMOVED, TRUNCATED, ZEROED, FLIPPED };
constexpr std::array CORRUPTION_NAMES = {"removed", "truncated", "zeroed", "flipped"};
constexpr std::array CORRUPT_ENDINGS = {".jnl", ".jnl", "manifest", ".seg", ".seg", ".mqs",
                                        ".mqc", ".mml", ".mml",     ".bin", ".mmd", "state"};

struct FileFaultPlan {
    std::string_view ending;
    FileCorruption corruption = FileCorruption::REMOVED;
    bool operator==(const FileFaultPlan&) const = default;
};

FileFaultPlan draw_plan(Rng& rng) {
    const char* ending = CORRUPT_ENDINGS[rng.below(CORRUPT_ENDINGS.size())];
    return {ending, static_cast<FileCorruption>(rng.below(CORRUPTION_NAMES.size()))};
}

std::optional<std::string> draw_file(Rng& rng, const SimDisk& disk, std::string_view ending) {
    std::vector<std::string> paths;
    for (const char* directory : {"journal", "metadata", "replica", "topics"}) {
        for (const std::string& path : disk.durable_files(directory)) {
            if (path.ends_with(ending)) paths.push_back(path);
        }
    }
    if (paths.empty()) return std::nullopt;
    return paths[rng.below(paths.size())];
}

std::string newest_journal_file(const SimDisk& disk) {
    return log_files(disk, "journal", ".jnl").back();
}

// A node takes an empty metadata/ for a missing volume, until its operator says otherwise.
Result<void> remove_file(Site& site, BrokerNode& broker, const std::string& path) {
    MORTAR_TRY(site.remove(broker, path));
    SimDisk& disk = broker.node().disk();
    if (!disk.durable_names("metadata").empty()) return {};
    DiskState image = disk.image();
    if (!image.find("accept-data-loss")) image.create(ROOT_INODE, "accept-data-loss", false);
    image.commit_folder(ROOT_INODE, image.next_change());
    disk.restore(std::move(image));
    return {};
}

Result<void> corrupt_file(Site& site, BrokerNode& broker, const std::string& path,
                          FileCorruption corruption) {
    if (corruption == FileCorruption::REMOVED) return remove_file(site, broker, path);
    SimDisk& disk = broker.node().disk();
    const ByteVector bytes = disk.durable_read(path).value();
    const std::size_t used = as_string_view(bytes).find_last_not_of('\0') + 1;
    if (used <= VERSION_END) return {};
    const std::uint64_t offset = VERSION_END + site.cluster().rng().below(used - VERSION_END);
    const std::uint64_t block = offset / PAGE_BYTES * PAGE_BYTES;
    if (corruption == FileCorruption::TRUNCATED) {
        disk.shorten(path, block);
    } else if (corruption == FileCorruption::ZEROED) {
        disk.overwrite(path, block, ByteVector(bytes.size() - block));
    } else {
        disk.overwrite(path, offset, ByteVector{bytes[offset] ^ std::byte{1}});
    }
    return {};
}

// The node of the second fault is the only one of the two that has the newest messages.
Result<void> expect_no_leader_without_them(Site& site, BrokerNode& corrupted, BrokerNode& behind,
                                           const std::vector<std::string>& topics,
                                           const std::string& fault) {
    DrillCluster& cluster = site.cluster();
    cluster.start(corrupted);
    cluster.start(behind);
    cluster.wait(ELECTION_WAIT);
    cluster.start(cluster.third(corrupted, behind));
    const Result<BrokerNode*> leader = cluster.await_healthy();
    MORTAR_TRY(cluster.expect(Got(leader).ok(), "a cluster becomes healthy after " + fault));
    for (const std::string& topic : topics)
        MORTAR_TRY(cluster.expect((*leader)->broker()->catalog().find_topic(topic) != nullptr,
                                  "no topic is lost after " + fault));
    return cluster.expect(Got(site.expect_acknowledged()).ok(),
                          "no message is lost after " + fault);
}

// As if the power had failed when the next round began to overwrite the END mark. All replicas of the node become uncertain.
void tear_journal(BrokerNode& broker) {
    SimDisk& disk = broker.node().disk();
    const std::string path = newest_journal_file(disk);
    const std::uint64_t end = written_bytes(disk.durable_read(path).value());
    disk.flip_bit(path, Layout::blocks(0).batch_start_after(end), 0);
}

// One fault may destroy the evidence of another.
Result<void> corrupt_files(Site& site, std::vector<std::string>& topics,
                           const std::vector<FileFaultPlan>& plans) {
    DrillCluster& cluster = site.cluster();
    Rng& rng = cluster.rng();
    BrokerNode& behind = cluster.draw_other(*MORTAR_TRY(cluster.await_healthy()));
    BrokerNode& corrupted = cluster.draw_other(behind);
    BrokerNode& absent = cluster.third(corrupted, behind);
    cluster.kill(behind);
    if (plans.front().ending == ".mml" || rng.one_in(2)) {
        topics.push_back(fmt::format("new{}", topics.size()));
        MORTAR_TRY(cluster.create_topic(topics.back()));
    }
    for (const std::string& topic : topics)
        MORTAR_TRY(site.publish(topic));
    if (std::ranges::count(plans, FileFaultPlan{".seg", FileCorruption::REMOVED}) > 0)
        cluster.wait(MANIFEST_WAIT);
    Site::power_off(absent);
    if (rng.one_in(2)) tear_journal(absent);
    if (rng.one_in(4)) MORTAR_TRY(site.stop(corrupted));
    cluster.kill(corrupted);
    std::string fault = "faults on " + corrupted.name() + ":";
    for (const FileFaultPlan& plan : plans) {
        const std::optional<std::string> path =
            draw_file(rng, corrupted.node().disk(), plan.ending);
        if (!path) continue;
        fault += fmt::format(" {} {}", *path,
                             CORRUPTION_NAMES[static_cast<std::size_t>(plan.corruption)]);
        MORTAR_TRY(corrupt_file(site, corrupted, *path, plan.corruption));
    }
    cluster.tell(fault);
    MORTAR_TRY(expect_no_leader_without_them(site, corrupted, behind, topics, fault));
    // The scrub finds what no start reads, and only then is the fault budget whole.
    cluster.wait(seconds(3));
    MORTAR_TRY(cluster.await_healthy());
    return cluster.expect(site.holds_acknowledged(corrupted), "a node is repaired after " + fault);
}

// The topic's creation is the last record of the metadata, and its message the last round of the journal.
Result<void> lose_every_trace_of_a_topic(Site& site) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& torn = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& behind = cluster.draw_other(torn);
    BrokerNode& corrupted = cluster.third(torn, behind);
    cluster.kill(behind);
    MORTAR_TRY(cluster.create_topic("young"));
    MORTAR_TRY(site.publish("young"));
    Site::power_off(torn);
    Site::power_off(corrupted);
    SimDisk& disk = corrupted.node().disk();
    for (const std::string& path : {newest_metadata_log(disk), newest_journal_file(disk)}) {
        const std::uint64_t end = written_bytes(disk.durable_read(path).value());
        // A file that was just started has only its header.
        if (end > PAGE_BYTES) disk.flip_bit(path, end - 1, 0);
    }
    tear_journal(torn);
    return expect_no_leader_without_them(site, corrupted, behind, {"young"},
                                         "the tails of metadata and journal were lost");
}

// Its peers have restarted since they last heard from it, and it may first run alone for longer than it has forgotten.
Result<void> return_from_old_image(Site& site, const std::string& topic) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& outdated = cluster.draw_other(*MORTAR_TRY(cluster.await_healthy()));
    cluster.kill(outdated);
    DiskState image = outdated.node().disk().image();
    cluster.start(outdated);
    MORTAR_TRY(site.publish(topic));
    cluster.wait(seconds(8));
    for (const auto& broker : cluster.brokers())
        cluster.kill(*broker);
    site.roll_back(outdated, std::move(image));
    cluster.start(outdated);
    if (cluster.rng().one_in(2)) cluster.wait(seconds(15));
    for (const auto& broker : cluster.brokers()) {
        if (broker.get() != &outdated) cluster.start(*broker);
    }
    cluster.wait(ELECTION_WAIT);
    MORTAR_TRY(cluster.expect(site.take_exit(outdated), "a node exits if its disk is outdated"));
    cluster.restart(outdated);
    MORTAR_TRY(cluster.await_healthy());
    return site.expect_acknowledged();
}

Result<void> corrupt_every_replica(Site& site) {
    constexpr std::string_view VALUE_PREFIX = "drill:";
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(cluster.create_topic("rotting"));
    PartitionKey log;
    for (int i = 0; i < 4; ++i) {
        log = MORTAR_TRY(site.publish("rotting")).log;
        MORTAR_TRY(cluster.await_healthy());
        // Afterwards the record has its own block of a segment, and is neither in the journal nor in a cache.
        for (const auto& broker : cluster.brokers())
            MORTAR_TRY(site.stop(*broker));
        MORTAR_TRY(site.restart_all());
    }
    const LeaderEpoch term = MORTAR_TRY(cluster.await_healthy())->replica_view().leader_epoch;
    const std::uint64_t rotation = cluster.rng().below(3);
    for (const auto& broker : cluster.brokers()) {
        SimDisk& disk = broker->node().disk();
        const std::string path =
            log_files(disk, partition_folder(log.topic_id.value, 0), ".seg").at(0);
        const ByteVector bytes = disk.durable_read(path).value();
        std::size_t offset = 0;
        for (std::uint64_t i = 0; i <= (broker->index() + rotation) % 3; ++i)
            offset = as_string_view(bytes).find(VALUE_PREFIX, offset + 1);
        disk.flip_bit(path, offset, 0);
        MORTAR_TRY(cluster.expect(!site.holds_acknowledged(*broker), "a record is corrupted"));
    }
    cluster.wait(ELECTION_WAIT);
    for (const auto& broker : cluster.brokers())
        MORTAR_TRY(cluster.await("replicas that are corrupt in different places repair each other",
                                 ELECTION_WAIT, [&] { return site.holds_acknowledged(*broker); }));
    // Otherwise the partition was offline until its replicas were merged.
    const BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    MORTAR_TRY(cluster.expect(Got(leader.replica_view().leader_epoch) == term,
                              "replicas repair each other without an election"));
    return site.fail_over();
}

// The log that a snapshot has just begun holds the newest topic, and no durable mark covers it yet.
Result<void> lose_the_log_after_a_snapshot(Site& site, const std::string& altered) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& behind = cluster.draw_other(*MORTAR_TRY(cluster.await_healthy()));
    BrokerNode& corrupted = cluster.draw_other(behind);
    const SimDisk& disk = corrupted.node().disk();
    cluster.kill(behind);
    for (const std::string before = newest_metadata_log(disk); newest_metadata_log(disk) == before;)
        MORTAR_TRY(cluster.manage(altered, {wire::ManageAction::ALTER, UINT8_MAX}));
    MORTAR_TRY(cluster.create_topic("newest"));
    Site::power_off(cluster.third(corrupted, behind));
    cluster.kill(corrupted);
    MORTAR_TRY(site.remove(corrupted, newest_metadata_log(disk)));
    return expect_no_leader_without_them(site, corrupted, behind, {"newest"},
                                         "the newest metadata log was lost");
}

// Of each write to a log that was under way, the disk keeps either the first block or all the rest.
void lose_power_in_mid_write(BrokerNode& broker, bool keeps_first_block) {
    SimDisk& disk = broker.node().disk();
    DiskState image = disk.image();
    std::vector<std::string> paths = log_files(disk, "topics", ".seg");
    paths.push_back(newest_journal_file(disk));
    for (const std::string& path : paths) {
        const InodeNumber file = image.find_durable(path).value();
        SyncSnapshot landed = image.begin_sync(file);
        if (landed.pages.empty()) continue;
        // What a reused file held before need not be recognizable.
        const Result<JournalHead> head = decode_journal_head(disk.durable_read(path).value(), path);
        if (keeps_first_block && !(head.ok() && head->is_reused)) {
            landed.pages.resize(1);
            landed.size_dirty = false;
        } else {
            landed.pages.erase(landed.pages.begin());
        }
        image.commit_sync(file, landed);
    }
    image.lose_power({});
    Site::power_off(broker);
    disk.restore(std::move(image));
}

Result<void> tear_a_write_while_a_node_is_away(Site& site, std::size_t value_bytes) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& torn = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& absent = cluster.draw_other(torn);
    const std::string topic = fmt::format("torn{}", value_bytes);
    TestClient client(cluster);
    const PartitionKey log = MORTAR_TRY(client.create_topic(topic));
    MORTAR_TRY(site.publish(topic));
    MORTAR_TRY(client.publish(log, 1, value_bytes));
    cluster.kill(absent);
    DiskFaults& faults = torn.node().disk().faults();
    faults.fails = [&](const DiskOperation& operation) {
        if (operation.op == DiskOp::WRITE && operation.fiber.ends_with(".writer")) {
            faults.slow_files = {.prefix = std::string(operation.path),
                                 .stalled_until = cluster.world().now() + seconds(3600),
                                 .is_of_syncs_only = true};
        }
        return false;
    };
    // It waits for that sync, and times out.
    (void)client.publish(log, 1, value_bytes);
    lose_power_in_mid_write(torn, cluster.rng().one_in(2));
    faults = {};
    cluster.start(torn);
    MORTAR_TRY(cluster.expect(Got(cluster.await_leader(ELECTION_WAIT * 2)).ok(),
                              "a write that was never completed blocks no election"));
    cluster.start(absent);
    MORTAR_TRY(cluster.await_healthy());
    return site.expect_acknowledged();
}

}  // namespace

Result<void> accept_second_faults(Site& site) {
    DrillCluster& cluster = site.cluster();
    std::vector<std::string> topics = {"trimmed", "whole"};
    for (const std::string& topic : topics) {
        MORTAR_TRY(cluster.create_topic(topic));
        MORTAR_TRY(cluster.publish(topic, 8u << 10));
    }
    MORTAR_TRY(TestClient(cluster).purge("trimmed"));
    // Enough mutations for a snapshot that no durable mark covers yet.
    for (int i = 0; i < 8; ++i)
        MORTAR_TRY(cluster.manage("whole", {wire::ManageAction::ALTER, UINT8_MAX}));
    for (const auto& broker : cluster.brokers())
        broker->configure = [](BrokerOptions& options) { options.care.scrub_pause = seconds(2); };
    // These leave the least evidence.
    for (const char* ending : {".mml", ".jnl"})
        MORTAR_TRY(corrupt_files(site, topics, {{ending, FileCorruption::REMOVED}}));
    for (const std::size_t file_count : {1u, 1u, 2u, 4u}) {
        std::vector<FileFaultPlan> plans(file_count);
        std::ranges::generate(plans, [&cluster] { return draw_plan(cluster.rng()); });
        MORTAR_TRY(corrupt_files(site, topics, plans));
    }
    MORTAR_TRY(lose_every_trace_of_a_topic(site));
    MORTAR_TRY(return_from_old_image(site, topics.front()));
    MORTAR_TRY(corrupt_every_replica(site));
    MORTAR_TRY(lose_the_log_after_a_snapshot(site, topics.back()));
    // The larger message skips the journal.
    for (const std::size_t value_bytes : {10'000u, 300'000u})
        MORTAR_TRY(tear_a_write_while_a_node_is_away(site, value_bytes));
    return {};
}

}  // namespace mortar::sim
