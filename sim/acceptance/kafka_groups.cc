// Kafka groups in retention and in permissions, and a corrupt record among their offsets.
#include <fmt/format.h>

#include "core/partition/partition.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/kafka_group_client.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

constexpr Duration READERS_FORGOTTEN_AFTER = RETENTION_EVERY * 10;

PartitionKey offsets_log_of(BrokerNode& broker) {
    return {broker.broker()->catalog().kafka_offsets_topic(), PartitionIndex(0)};
}

Result<void> kafka_groups_meet_purges(DrillCluster& cluster, TestClient& client,
                                      KafkaGroupClient& kafka) {
    const PartitionKey log = MORTAR_TRY(client.create_topic("purged", 2));
    MORTAR_TRY(client.publish(log, 6));
    MORTAR_TRY(client.publish(sibling(log, 1), 3));
    MORTAR_TRY(kafka.commit("slow", "purged", 2));
    const wire::ManageResult purged = MORTAR_TRY(client.purge("purged"));
    MORTAR_TRY(cluster.expect(
        purged.removed_count == 2 && purged.kept_count == 7 && purged.hold.group == "slow (Kafka)",
        "a purge stops at a Kafka group's offset, and spares a partition without one"));
    MORTAR_TRY(kafka.commit("slow", "purged", 100));
    MORTAR_TRY(client.purge("purged"));
    MORTAR_TRY(expect_trimmed(cluster, log, 2, "an offset beyond the end releases nothing"));
    MORTAR_TRY(client.set_policy("purged", {.max_age_ms = 1, .when_settled = true}));
    MORTAR_TRY(expect_trimmed(cluster, log, 6, "a limit does not wait for Kafka groups"));

    const PartitionKey joined = MORTAR_TRY(client.create_topic("joined"));
    MORTAR_TRY(client.publish(joined, 2));
    MORTAR_TRY(kafka.join("new", {"joined"}));
    MORTAR_TRY(client.purge("joined"));
    MORTAR_TRY(
        expect_trimmed(cluster, joined, 0, "a member holds messages before its first commit"));
    MORTAR_TRY(client.purge("joined", true));
    return expect_trimmed(cluster, joined, 2,
                          "a purge can drop what Kafka groups have not settled");
}

Result<void> kafka_groups_settle(DrillCluster& cluster, TestClient& client,
                                 KafkaGroupClient& kafka) {
    std::map<std::string, PartitionKey> logs;
    for (const char* topic : {"shared", "read", "skipped"}) {
        logs[topic] = MORTAR_TRY(client.create_topic(topic));
        MORTAR_TRY(client.publish(logs[topic], 5));
    }
    MORTAR_TRY(kafka.commit("away", "shared", 2));
    MORTAR_TRY(client.consume("shared", "native", "aaaaa"));
    MORTAR_TRY(kafka.fetch("read", 0));
    MORTAR_TRY(kafka.commit("early", "read", 3));
    MORTAR_TRY(kafka.fetch("skipped", 4));
    MORTAR_TRY(kafka.commit("late", "skipped", 5));
    MORTAR_TRY(client.set_policy("shared", {.when_settled = true}));
    cluster.restart(*MORTAR_TRY(cluster.await_healthy()));
    MORTAR_TRY(cluster.await_healthy());
    cluster.wait(READERS_FORGOTTEN_AFTER);
    MORTAR_TRY(client.set_policy("read", {.when_settled = true}));
    MORTAR_TRY(client.set_policy("skipped", {.when_settled = true}));
    MORTAR_TRY(expect_trimmed(cluster, logs["shared"], 2,
                              "a Kafka group that is away holds its messages"));
    MORTAR_TRY(expect_trimmed(cluster, logs["read"], 3,
                              "what a Kafka group has read and committed is settled"));
    MORTAR_TRY(expect_trimmed(cluster, logs["skipped"], 0, "what a Kafka group has skipped stays"));
    MORTAR_TRY(kafka.commit("away", "shared", 4));
    return expect_trimmed(cluster, logs["shared"], 4, "a commit releases messages");
}

Result<void> kafka_groups_keep_tokens_apart(DrillCluster& cluster, TestClient& client) {
    MORTAR_TRY(client.create_topic("orders"));
    MORTAR_TRY(client.create_topic("other"));
    KafkaGroupClient owner(cluster, MORTAR_TRY(client.create_token(
                                        "owner", {.consume = {"orders"}, .groups = {"billing"}})));
    KafkaGroupClient stranger(cluster,
                              MORTAR_TRY(client.create_token("stranger", {.consume = {"other"}})));
    KafkaGroupClient root(cluster);
    const auto expect_denied = [&cluster](const auto& response, const std::string& what) {
        return cluster.expect(
            response.ok() && response->code == kafka_wire::GROUP_AUTHORIZATION_FAILED,
            "a token cannot " + what);
    };
    const auto expect_alone = [&cluster](const Result<kafka_wire::JoinGroupResponse>& joined) {
        return cluster.expect(
            joined.ok() && joined->code == kafka_wire::NO_ERROR && joined->members.size() == 1,
            "a consumer leads the group of its topic");
    };
    MORTAR_TRY(expect_denied(stranger.join("billing", {"other"}), "take a reserved name"));
    MORTAR_TRY(
        expect_denied(stranger.try_commit("billing", "other", 0), "commit under a reserved name"));
    MORTAR_TRY(expect_alone(owner.join("billing", {"orders"})));

    MORTAR_TRY(root.commit("resting", "orders", 0));
    MORTAR_TRY(
        expect_denied(stranger.join("resting", {"other"}), "join the group of another topic"));
    MORTAR_TRY(expect_denied(stranger.try_commit("resting", "other", 0), "commit in it"));
    MORTAR_TRY(expect_denied(stranger.committed("resting", "other"), "see it"));

    MORTAR_TRY(expect_denied(stranger.join("mixed", {"orders"}), "subscribe to another topic"));
    MORTAR_TRY(expect_alone(stranger.join("mixed", {"other"})));
    return expect_alone(root.join("mixed", {"orders"}));
}

// Flips a bit in the record that holds this text.
Result<void> corrupt_commit(DrillCluster& cluster, BrokerNode& broker, const std::string& directory,
                            std::string_view text) {
    SimDisk& disk = broker.node().disk();
    for (const std::string& name : disk.durable_names(directory)) {
        const std::string path = fmt::format("{}/{}", directory, name);
        const ByteVector bytes = disk.durable_read(path).value();
        const std::size_t at = as_string_view(bytes).find(text);
        if (at == std::string_view::npos) continue;
        return cluster.expect(
            disk.flip_bit(path, at - cluster.rng().below(RECORD_FIXED_BYTES + 5), 0),
            "a bit flips");
    }
    return cluster.expect(false, "a commit is in a segment");
}

Result<void> unknown_offsets_hold_everything(Site& site, BrokerNode& broker,
                                             const std::string& directory) {
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(site.stop(broker));
    MORTAR_TRY(site.remove(broker, directory));
    cluster.start(broker);
    TestClient client(cluster);
    const PartitionKey log = MORTAR_TRY(client.create_topic("orders"));
    MORTAR_TRY(client.publish(log));
    MORTAR_TRY(client.consume("orders", "native", "a"));
    MORTAR_TRY(client.set_policy("orders", {.when_settled = true}));
    MORTAR_TRY(cluster.expect(Got(client.purge("orders")).is(ErrorCode::DIVERGENT_COMMITTED),
                              "a purge says that the offsets cannot be read"));
    cluster.wait(READERS_FORGOTTEN_AFTER);
    return expect_trimmed(cluster, log, 0, "nothing is settled until the Kafka offsets are loaded");
}

}  // namespace

Result<void> accept_kafka_groups(Site& site) {
    DrillCluster& cluster = site.cluster();
    TestClient client(cluster);
    KafkaGroupClient kafka(cluster);
    MORTAR_TRY(kafka_groups_keep_tokens_apart(cluster, client));
    MORTAR_TRY(kafka_groups_meet_purges(cluster, client, kafka));
    return kafka_groups_settle(cluster, client, kafka);
}

Result<void> accept_corrupt_offsets(Site& site) {
    constexpr std::int64_t COMMIT_COUNT = 4;
    DrillCluster& cluster = site.cluster();
    BrokerNode& broker = *cluster.brokers().front();
    KafkaGroupClient kafka(cluster);
    MORTAR_TRY(cluster.create_topic("orders"));
    const auto group = [](std::int64_t index) { return fmt::format("group-{}", index); };
    for (std::int64_t i = 0; i < COMMIT_COUNT; ++i)
        MORTAR_TRY(kafka.commit(group(i), "orders", i));
    const std::string directory = partition_folder(offsets_log_of(broker));
    const std::int64_t lost = cluster.rng().between(0, COMMIT_COUNT - 1);
    MORTAR_TRY(site.stop(broker));
    site.excuse(KAFKA_OFFSETS_CHECKER, "the only replica of a commit is corrupted");
    MORTAR_TRY(corrupt_commit(cluster, broker, directory, group(lost)));
    cluster.start(broker);
    for (int start = 0; start < 2; ++start) {
        MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN));
        cluster.wait(seconds(2));
        for (std::int64_t i = 0; i < COMMIT_COUNT; ++i) {
            const auto found = MORTAR_TRY(kafka.committed(group(i), "orders"));
            MORTAR_TRY(cluster.expect(found.code == kafka_wire::NO_ERROR &&
                                          (found.offset == i || (i == lost && found.offset == -1)),
                                      "a corrupt commit costs no other"));
        }
        MORTAR_TRY(kafka.commit("new", "orders", 0));
        MORTAR_TRY(cluster.take_backup());
        MORTAR_TRY(site.restart_all());
    }
    return unknown_offsets_hold_everything(site, broker, directory);
}

}  // namespace mortar::sim
