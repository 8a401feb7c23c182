// When the age limit and the size limit remove messages, and how many.
#include <algorithm>

#include "core/log/checked_file.h"
#include "core/log/whole_file.h"
#include "core/replica/promise.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"
#include "sim/checkers/retention_checker.h"

namespace mortar::sim {
namespace {

constexpr std::uint64_t SIZE_LIMIT_BYTES = 384u << 10;
constexpr std::size_t SIZED_VALUE_BYTES = 8'000;

// Adds options that remove nothing from a small, young topic without groups, and must not get in the way of the others.
RetentionPolicy with_idle_options(DrillCluster& cluster, RetentionPolicy policy) {
    Rng& rng = cluster.rng();
    if (policy.max_age_ms == 0 && rng.one_in(2)) policy.max_age_ms = 86'400'000;
    if (policy.max_bytes == 0 && rng.one_in(2)) policy.max_bytes = 1u << 30;
    policy.when_settled = rng.one_in(2);
    policy.drops_unsettled = rng.one_in(2);
    return policy;
}

// The message is the oldest that is left, and must go between `due` and `due + lateness`.
Result<void> expect_removal_at(DrillCluster& cluster, PartitionKey log, Sequence message,
                               MonoTime due, Duration lateness) {
    cluster.wait(due - cluster.world().now());
    MORTAR_TRY(cluster.expect(Got(trimmed_through(cluster, log)) < message,
                              "no message is removed before its age limit"));
    MORTAR_TRY(cluster.await("a message is removed after its age limit", lateness,
                             [&] { return trimmed_through(cluster, log) >= message; }));
    return cluster.expect(Got(trimmed_through(cluster, log)) == message,
                          "an age limit keeps younger messages");
}

// More arrivals than the broker remembers one by one.
Result<void> expire_steady_traffic(DrillCluster& cluster, TestClient& client) {
    constexpr Duration LIMIT = seconds(4);
    const PartitionKey log = MORTAR_TRY(client.create_topic("steady"));
    MORTAR_TRY(
        client.set_policy("steady", with_idle_options(cluster, {.max_age_ms = LIMIT.to_ms()})));
    std::vector<MonoTime> sent_at;
    for (int i = 0; i < 160; ++i) {
        sent_at.push_back(cluster.world().now());
        MORTAR_TRY(client.publish(log));
        cluster.wait(milliseconds(cluster.rng().between(10, 70)));
        const std::size_t removed = trimmed_through(cluster, log).value;
        const MonoTime due = cluster.world().now() - LIMIT;
        MORTAR_TRY(cluster.expect(removed == 0 || sent_at.at(removed - 1) <= due,
                                  "under traffic, no message is removed early"));
        MORTAR_TRY(cluster.expect(Got(sent_at.at(removed) + RETENTION_EVERY * 4) > due,
                                  "under traffic, no message stays long after its limit"));
    }
    return cluster.delete_topic("steady");
}

// A round that begins while the change waits for its commit still sees the old limit.
Result<void> lift_limit_just_in_time(DrillCluster& cluster, TestClient& client) {
    constexpr Duration LIMIT = seconds(2);
    const PartitionKey log = MORTAR_TRY(client.create_topic("spared"));
    MORTAR_TRY(client.set_policy("spared", {.max_age_ms = LIMIT.to_ms()}));
    const MonoTime due = cluster.world().now() + LIMIT;
    MORTAR_TRY(client.publish(log));
    cluster.wait(due - milliseconds(100) - cluster.world().now());
    for (const auto& broker : cluster.brokers()) {
        broker->node().disk().faults().slow_files = {.prefix = "metadata",
                                                     .stalled_until = due + RETENTION_EVERY * 3,
                                                     .is_of_syncs_only = true};
    }
    MORTAR_TRY(client.set_policy("spared", {}));
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().slow_files = {};
    MORTAR_TRY(expect_trimmed(cluster, log, 0, "no removal follows the OK for lifting a limit"));
    return cluster.delete_topic("spared");
}

Result<void> limit_after_restarts(Site& site, TestClient& client) {
    DrillCluster& cluster = site.cluster();
    const PartitionKey log = MORTAR_TRY(client.create_topic("restarted"));
    MORTAR_TRY(client.publish(log, 2));
    MORTAR_TRY(site.restart_all());
    cluster.wait(seconds(11));
    MORTAR_TRY(site.restart_all());
    const MonoTime sent_at = cluster.world().now();
    MORTAR_TRY(client.publish(log));
    cluster.wait(RETENTION_EVERY * 5);
    MORTAR_TRY(site.restart_all());
    const Duration limit = cluster.world().now() - sent_at + seconds(5);
    MORTAR_TRY(
        client.set_policy("restarted", {.max_age_ms = static_cast<std::uint64_t>(limit.to_ms())}));
    return expect_trimmed(cluster, log, 2, "a new age limit counts the time before a restart");
}

// Every node restarts with a replica/arrivals which says that the log's records through `end` are a day old.
Result<void> plant_arrivals(Site& site, const peer::ClusterId& cluster_id, PartitionKey log,
                            LogEnd end) {
    ByteVector body;
    ByteWriter writer(body);
    writer.bytes(cluster_id);
    writer.id(log.topic_id);
    writer.id(log.partition);
    writer.id(end.last);
    writer.id(end.leader_epoch);
    writer.u16(1);
    writer.id(end.last);
    writer.u64(86'400'000);
    for (const auto& broker : site.cluster().brokers()) {
        Site::power_off(*broker);
        broker->node().restart();
        const auto write = [&](Fiber& fiber) -> Result<void> {
            MORTAR_TRY(replace_file(fiber, broker->node().disk(), "replica", "arrivals",
                                    encode_checked_file({"MMAR"}, body)));
            return {};
        };
        MORTAR_TRY(site.cluster().call(broker->node(), "arrivals are written", write));
    }
    return site.restart_all();
}

// A restore or a truncation can leave a file that describes other records at the same positions.
Result<void> limit_with_stale_arrivals(Site& site, TestClient& client) {
    DrillCluster& cluster = site.cluster();
    const PartitionKey log = MORTAR_TRY(client.create_topic("stale"));
    MORTAR_TRY(client.set_policy("stale", {.max_age_ms = 3'600'000}));
    const Sequence last = MORTAR_TRY(client.publish(log));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    const LeaderEpoch term = leader.replica_view().leader_epoch;
    const ByteVector state = leader.durable_image().read("replica/state", 0, UINT32_MAX);
    const peer::ClusterId own = MORTAR_TRY(decode_promise(state)).cluster_id;
    MORTAR_TRY(plant_arrivals(site, {}, log, {last, term}));
    MORTAR_TRY(expect_trimmed(cluster, log, 0, "the arrivals of another cluster age no message"));
    MORTAR_TRY(plant_arrivals(site, own, log, {last, term.next()}));
    MORTAR_TRY(expect_trimmed(cluster, log, 0, "the arrival of another record ages no message"));
    site.excuse(RETENTION_CHECKER, "the script forges the age of a message");
    MORTAR_TRY(plant_arrivals(site, own, log, {last, term}));
    return expect_trimmed(cluster, log, 1, "a saved arrival counts");
}

std::uint64_t segment_bytes_of(BrokerNode& broker, TopicId topic_id,
                               std::uint16_t partition_count) {
    const Image image = broker.cached_image();
    std::uint64_t bytes = 0;
    for (std::uint16_t i = 0; i < partition_count; ++i) {
        const std::string directory = partition_folder(topic_id.value, i);
        for (const std::string& name : image.names(directory)) {
            if (name.find(".seg") != std::string::npos)
                bytes += image.read(join_path(directory, name), 0, UINT32_MAX).size();
        }
    }
    return bytes;
}

Result<void> expect_disk_use(DrillCluster& cluster, TopicId topic_id, std::uint64_t bytes_max,
                             const std::string& rule) {
    cluster.wait(RETENTION_EVERY * 10);
    return cluster.expect(std::ranges::all_of(cluster.brokers(),
                                              [&](const auto& broker) {
                                                  return !broker->is_ready() ||
                                                         segment_bytes_of(*broker, topic_id, 3) <=
                                                             bytes_max;
                                              }),
                          rule);
}

Result<void> expect_near_limit(DrillCluster& cluster, TestClient& client, TopicId topic_id) {
    MORTAR_TRY(expect_disk_use(cluster, topic_id, SIZE_LIMIT_BYTES * 3 / 2,
                               "a size limit frees the disk of every node"));
    const wire::TopicDescription topic = MORTAR_TRY(client.run(client::describe_topic, "sized"));
    std::uint64_t kept_bytes = 0;
    for (const wire::PartitionDescription& partition : topic.partitions)
        kept_bytes +=
            sequence_distance(partition.first_seq, partition.last_seq.next()) * SIZED_VALUE_BYTES;
    MORTAR_TRY(
        cluster.expect(Got(kept_bytes) <= SIZE_LIMIT_BYTES, "a topic stays within its size limit"));
    MORTAR_TRY(cluster.expect(Got(kept_bytes) >= SIZE_LIMIT_BYTES * 5 / 8,
                              "a size limit removes no more than it must"));
    return cluster.expect(Got(topic.partitions.back().first_seq) == Sequence(1),
                          "a size limit trims the largest partitions");
}

Result<void> limit_equal_partitions(DrillCluster& cluster, TestClient& client) {
    const PartitionKey log = MORTAR_TRY(client.create_topic("equal", 2));
    for (std::uint16_t i = 0; i < 2; ++i)
        MORTAR_TRY(client.publish(sibling(log, i), 40, SIZED_VALUE_BYTES));
    MORTAR_TRY(client.set_policy("equal", {.max_bytes = SIZE_LIMIT_BYTES}));
    cluster.wait(RETENTION_EVERY * 3);
    const Sequence least =
        std::min(trimmed_through(cluster, log), trimmed_through(cluster, sibling(log, 1)));
    return cluster.expect(Got(least) >= Sequence(10), "equal partitions share a size limit");
}

// Each file costs three syncs, and time at every start.
Result<void> limit_smallest_segments(Site& site, TestClient& client) {
    constexpr std::size_t MESSAGE_COUNT = 12;
    DrillCluster& cluster = site.cluster();
    for (const auto& broker : cluster.brokers()) {
        broker->configure = [](BrokerOptions& options) {
            options.config.segment_max_bytes = 16u << 10;
        };
    }
    MORTAR_TRY(site.restart_all());
    const PartitionKey log = MORTAR_TRY(client.create_topic("tiny"));
    MORTAR_TRY(client.seek("tiny", "holder", Sequence(1)));
    MORTAR_TRY(client.set_policy("tiny", {.max_bytes = 16u << 10}));
    cluster.wait(RETENTION_EVERY);
    MORTAR_TRY(client.publish(log, MESSAGE_COUNT));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    MORTAR_TRY(site.stop(leader));
    std::vector<std::string> segments =
        leader.cached_image().names(partition_folder(log.topic_id.value, 0));
    std::erase_if(segments, [](const std::string& name) { return !name.ends_with(".seg"); });
    return cluster.expect(Got(segments.size()) <= MESSAGE_COUNT / 2,
                          "small messages share a segment under any size limit");
}

// Traffic fills the journal's files several times, and then ends.
Result<void> free_busy_journal(Site& site, TestClient& client) {
    constexpr std::uint64_t FILE_BYTES = 128u << 10;
    static constexpr Duration INTERVAL = seconds(3);
    DrillCluster& cluster = site.cluster();
    for (const auto& broker : cluster.brokers()) {
        broker->configure = [](BrokerOptions& options) {
            options.journal = {.file_bytes = FILE_BYTES, .clean_interval = INTERVAL};
        };
    }
    MORTAR_TRY(site.restart_all());
    const auto journal_bytes = [image = cluster.brokers().front()->cached_image()] {
        std::uint64_t bytes = 0;
        for (const std::string& name : image.names("journal")) {
            if (name.find(".jnl") != std::string::npos)
                bytes += image.read(join_path("journal", name), 0, UINT32_MAX).size();
        }
        return bytes;
    };
    const PartitionKey log = MORTAR_TRY(client.create_topic("busy"));
    MORTAR_TRY(client.publish(log, 7 * FILE_BYTES / 2 / PAGE_BYTES));
    // Two nodes that took their old rounds for a torn tail could elect nobody.
    BrokerNode& absent = *MORTAR_TRY(cluster.await_healthy());
    for (const auto& broker : cluster.brokers())
        cluster.restart(*broker);
    cluster.kill(absent);
    MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN));
    MORTAR_TRY(site.restart_all());
    MORTAR_TRY(client.publish(log, 4 * FILE_BYTES / PAGE_BYTES));
    cluster.wait(INTERVAL * 2 + seconds(1));
    return cluster.expect(Got(journal_bytes()) < FILE_BYTES,
                          "an idle journal frees the files that it reused");
}

}  // namespace

Result<void> accept_age_limit(Site& site) {
    DrillCluster& cluster = site.cluster();
    TestClient client(cluster);
    MORTAR_TRY(expire_steady_traffic(cluster, client));
    const PartitionKey log = sibling(MORTAR_TRY(client.create_topic("aged", 2)), 1);
    // The next leader has noted the arrival as a follower.
    MORTAR_TRY(client.publish(log, 2));
    MORTAR_TRY(site.fail_over());
    cluster.wait(seconds(3));
    MonoTime sent_at = cluster.world().now();
    Sequence message = MORTAR_TRY(client.publish(log));
    const Duration reconnecting = cluster.world().now() - sent_at;
    MORTAR_TRY(client.set_policy("aged", {.max_age_ms = 3'000}));
    MORTAR_TRY(expect_trimmed(cluster, log, 2, "a new age limit removes old messages at once"));
    MORTAR_TRY(expect_removal_at(cluster, log, message, sent_at + seconds(3),
                                 reconnecting + RETENTION_EVERY * 3));

    // Idle time, a raised limit, a clock jump and a restart do not make a message older, and the restart does not make it new.
    cluster.wait(seconds(2));
    sent_at = cluster.world().now();
    message = MORTAR_TRY(client.publish(log));
    cluster.wait(seconds(2));
    MORTAR_TRY(client.set_policy("aged", {.max_age_ms = 12'000}));
    for (const auto& broker : cluster.brokers())
        broker->node().clock().set_wall_offset(seconds(86'400));
    cluster.wait(seconds(5));
    MORTAR_TRY(client.publish(log));
    cluster.wait(seconds(1));
    const MonoTime stopped_at = cluster.world().now();
    // Under a limit, age is replicated.
    for (const auto& broker : cluster.brokers())
        MORTAR_TRY(site.remove(*broker, "replica/arrivals"));
    MORTAR_TRY(site.restart_all());
    const Duration outage = cluster.world().now() - stopped_at;
    MORTAR_TRY(
        expect_removal_at(cluster, log, message, sent_at + seconds(12), outage + seconds(4)));

    MORTAR_TRY(client.set_policy("aged", {}));
    cluster.wait(seconds(8));
    MORTAR_TRY(
        expect_trimmed(cluster, log, message.value, "a limit that is lifted removes nothing"));
    MORTAR_TRY(lift_limit_just_in_time(cluster, client));
    MORTAR_TRY(limit_after_restarts(site, client));
    return limit_with_stale_arrivals(site, client);
}

Result<void> accept_size_limit(Site& site) {
    DrillCluster& cluster = site.cluster();
    TestClient client(cluster);
    MORTAR_TRY(limit_equal_partitions(cluster, client));
    const PartitionKey log = MORTAR_TRY(client.create_topic("sized", 3));
    MORTAR_TRY(client.publish(sibling(log, 2), 6, SIZED_VALUE_BYTES));
    MORTAR_TRY(client.publish(log, 30, SIZED_VALUE_BYTES));
    MORTAR_TRY(
        client.set_policy("sized", with_idle_options(cluster, {.max_bytes = SIZE_LIMIT_BYTES})));
    MORTAR_TRY(expect_trimmed(cluster, log, 0, "a topic below its size limit keeps everything"));
    MORTAR_TRY(client.publish(log, 45, SIZED_VALUE_BYTES));
    MORTAR_TRY(expect_near_limit(cluster, client, log.topic_id));

    BrokerNode& away = cluster.draw_other(*MORTAR_TRY(cluster.await_healthy()));
    cluster.kill(away);
    MORTAR_TRY(client.publish(sibling(log, 1), 45, SIZED_VALUE_BYTES));
    MORTAR_TRY(expect_near_limit(cluster, client, log.topic_id));
    cluster.start(away);
    MORTAR_TRY(cluster.await_healthy());
    MORTAR_TRY(expect_near_limit(cluster, client, log.topic_id));

    // Each disk fails its first removal.
    for (const auto& broker : cluster.brokers()) {
        broker->node().disk().faults().fails = [is_first =
                                                    true](const DiskOperation& operation) mutable {
            return operation.op == DiskOp::REMOVE && operation.path.ends_with(".seg") &&
                   std::exchange(is_first, false);
        };
    }
    MORTAR_TRY(client.purge("sized"));
    MORTAR_TRY(
        expect_disk_use(cluster, log.topic_id, 32u << 10, "a purge frees the disk of every node"));
    MORTAR_TRY(site.restart_all());
    const Sequence resent = MORTAR_TRY(client.resend(log));
    MORTAR_TRY(cluster.expect(Got(resent) == Sequence(75),
                              "a resent message is recognized after its removal"));
    const Sequence next = MORTAR_TRY(client.publish(log));
    MORTAR_TRY(
        cluster.expect(Got(next) == Sequence(76), "an empty partition keeps its sequence numbers"));
    MORTAR_TRY(limit_smallest_segments(site, client));
    return free_busy_journal(site, client);
}

}  // namespace mortar::sim
