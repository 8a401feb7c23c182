// Messages, files and groups in sizes that a run cannot afford, and whose limits do not scale down.
#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/fiber/concurrently.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"
#include "sim/checkers/turn_checker.h"
#include "sim/regression/regression.h"
#include "sim/regression/steps.h"
#include "sim/regression/watches.h"

namespace mortar::sim {
namespace {

void narrow_links_to(DrillCluster& cluster, BrokerNode& broker, std::int64_t bytes_per_ms) {
    PathFault narrow;
    narrow.bytes_per_ms = bytes_per_ms;
    for (const auto& peer : cluster.brokers()) {
        if (peer.get() != &broker)
            cluster.world().network().break_path(peer->node(), broker.node(), narrow);
    }
}

// Each producer has an entry in the start file.
Result<void> publish_in_turns(Fiber& fiber, const client::QueryContext& context, PartitionKey log) {
    constexpr std::size_t PRODUCER_COUNT = 200;
    constexpr std::uint64_t RECORDS_EACH = 3;
    const auto produce = [&](Fiber& own, std::size_t index) -> Result<void> {
        for (std::uint64_t i = 1; i <= RECORDS_EACH; ++i) {
            const wire::Pub pub{
                log.topic_id, log.partition, ProducerId(1'000 + index), ProducerSeq(i), 0, {}, {}};
            MORTAR_TRY(client::request_until(
                own, context.env, context.link, wire::Op::PUB,
                [&pub] { return client::encoded(pub); }, context.deadline));
        }
        return {};
    };
    return run_concurrently(fiber, fiber.scheduler(), "app.producer", PRODUCER_COUNT,
                            PRODUCER_COUNT, produce);
}

Result<void> create_groups(TestClient& client, const std::string& topic, std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) {
        MORTAR_TRY(client.run(client::seek_group, fmt::format("group{}", i), topic,
                              client::StartPoint{wire::Origin::EARLIEST}));
    }
    return {};
}

}  // namespace

// The responses exceed a channel's queue, and the last one comes long after its request.
Result<void> fetch_large_messages_of_many_logs(Site& site) {
    constexpr std::uint16_t PARTITION_COUNT = 16;
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, with_default_sizes));
    BrokerNode& behind = *started.follower;
    TestClient client(cluster);
    const PartitionKey log = MORTAR_TRY(client.create_topic("large", PARTITION_COUNT));
    cluster.kill(behind);
    for (std::uint16_t i = 0; i < PARTITION_COUNT; ++i)
        MORTAR_TRY(client.publish(sibling(log, i), 1, 5u << 20));
    cluster.kill(*started.leader);
    narrow_links_to(cluster, behind, 800);
    std::set<PartitionKey> requested;
    const SentPeerFrames sent(site, behind, [&](const PeerFrameSent& frame) {
        if (frame.op == peer::Op::FETCH && frame.as<peer::Fetch>().log.topic_id == log.topic_id)
            requested.insert(frame.as<peer::Fetch>().log);
    });
    cluster.start(behind);
    // No election waits for these logs.
    MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN));
    MORTAR_TRY(cluster.await("the follower asks for all logs before one can have arrived",
                             seconds(5), [&] { return requested.size() == PARTITION_COUNT; }));
    // They take 105 s. If this node has stood and given way, the responses to abandoned requests take longer than that.
    MORTAR_TRY(cluster.await("the follower has all large messages", seconds(400), [&] {
        const std::optional<TopicStatus> topic = behind.broker()->topic("large");
        return topic && std::ranges::all_of(topic->partitions, [](const auto& partition) {
                   return partition.last_seq == Sequence(1);
               });
    }));
    return site.expect_acknowledged();
}

// The preferred node stands first, and the responses to its fetches would take half a minute. It also holds more records of a
// deleted topic than it lacks of the other.
Result<void> give_way_on_a_slow_link(Site& site) {
    constexpr std::uint16_t PARTITION_COUNT = 16;
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, with_default_sizes));
    BrokerNode& preferred = *cluster.brokers().front();
    // Its copy of the deleted topic counts only if it has followed in the latest epoch.
    cluster.kill(preferred);
    MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN));
    cluster.start(preferred);
    MORTAR_TRY(cluster.await_healthy());
    TestClient client(cluster);
    const PartitionKey log = MORTAR_TRY(client.create_topic("large", PARTITION_COUNT));
    MORTAR_TRY(client.publish(started.log, 64, 10));
    cluster.kill(preferred);
    MORTAR_TRY(cluster.delete_topic(SCRIPT_TOPIC));
    for (std::uint16_t i = 0; i < PARTITION_COUNT; ++i)
        MORTAR_TRY(client.publish(sibling(log, i), 1, 500u << 10));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN));
    narrow_links_to(cluster, preferred, 250);
    PathFault blocked;
    blocked.is_blocked = true;
    const PathFaultId cut =
        cluster.world().network().break_path(leader.node(), preferred.node(), blocked);
    cluster.start(preferred);
    cluster.wait(seconds(3));
    cluster.restart(leader);
    cluster.heal({cut});
    MORTAR_TRY(cluster.await_leader(seconds(5)));
    return {};
}

Result<void> fetch_a_large_start_file_between_trims(Site& site) {
    DrillCluster& cluster = site.cluster();
    // A start file with a part of the real size would take a million records.
    static constexpr std::size_t PART_BYTES = 128;
    static constexpr std::size_t PART_COUNT_MIN = 30;
    const StartedCluster started = MORTAR_TRY(start_for_script(site, [](BrokerOptions& options) {
        with_default_sizes(options);
        options.flow.snapshot_part_bytes = PART_BYTES;
    }));
    TestClient client(cluster);
    cluster.kill(*started.follower);
    MORTAR_TRY(client.run(publish_in_turns, started.log));
    MORTAR_TRY(client.purge(SCRIPT_TOPIC));
    const std::string path = started.directory + "/start.mqs";
    MORTAR_TRY(cluster.await("the start file is sent in parts", HEALED_SERVICE_WITHIN, [&] {
        return !started.leader->cached_image().read(path, PART_COUNT_MIN * PART_BYTES, 1).empty();
    }));
    const auto start_of = [&path](BrokerNode& broker) {
        return read_start_file(broker.cached_image(), path).sequence;
    };
    const std::uint64_t offered = start_of(*started.leader);
    cluster.break_link(*started.leader, *started.follower, {.latency = milliseconds(150)});
    std::size_t part_count = 0;
    const SentPeerFrames sent(site, *started.follower, [&](const PeerFrameSent& frame) {
        if (frame.op == peer::Op::SNAPSHOT && frame.as<peer::Snapshot>().start_of == started.log)
            ++part_count;
    });
    cluster.start(*started.follower);
    MORTAR_TRY(cluster.await("the follower asks for the first part", HEALED_SERVICE_WITHIN,
                             [&] { return part_count > 0; }));
    // The trim of a log below a megabyte would wait for the follower.
    MORTAR_TRY(client.publish(started.log, 100, 40'000));
    MORTAR_TRY(client.purge(SCRIPT_TOPIC));
    MORTAR_TRY(cluster.await("the leader trims the log again", HEALED_SERVICE_WITHIN,
                             [&] { return start_of(*started.leader) > offered; }));
    MORTAR_TRY(
        cluster.expect(Got(part_count) < PART_COUNT_MIN, "the trim comes between two parts"));
    MORTAR_TRY(cluster.await("the follower has a start file", seconds(150),
                             [&] { return start_of(*started.follower) > 0; }));
    return cluster.expect(Got(start_of(*started.follower)) == offered,
                          "a trim does not restart the transfer of a start file");
}

Result<void> fail_over_with_many_cursors(Site& site) {
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(start_for_script(site, with_default_sizes));
    TestClient client(cluster);
    MORTAR_TRY(client.create_topic("wide", 256));
    MORTAR_TRY(create_groups(client, "wide", 256));
    const auto longest = std::make_shared<Duration>();
    for (const auto& broker : cluster.brokers()) {
        broker->node().cpu().set_scale(1);
        broker->node().cpu().set_on_turn(
            [longest](const std::string&, Duration cost) { *longest = std::max(*longest, cost); });
    }
    MORTAR_TRY(site.fail_over());
    MORTAR_TRY(cluster.settle_one(SCRIPT_TOPIC));
    return cluster.expect(Got(*longest) <= TURN_COST_MAX,
                          "a new leader loads groups in short turns");
}

// The metadata log needs several times as long for the joins as a SUB may take. Its syncs are too slow for a deep pipeline.
Result<void> join_many_groups_at_once(Site& site) {
    constexpr std::size_t GROUP_COUNT = 24;
    DrillCluster& cluster = site.cluster();
    const StartedCluster started = MORTAR_TRY(start_for_script(site, with_default_sizes));
    std::vector<std::unique_ptr<client::Consumer>> consumers;
    TestClient client(cluster);  // its end stops their fibers
    MORTAR_TRY(create_groups(client, SCRIPT_TOPIC, GROUP_COUNT));
    for (const auto& broker : cluster.brokers()) {
        broker->node().disk().faults().slow_files = {
            .prefix = "metadata", .delay = milliseconds(220), .is_of_syncs_only = true};
    }
    for (std::size_t i = 0; i < GROUP_COUNT; ++i) {
        client::ConsumerOptions options;
        options.topic = SCRIPT_TOPIC;
        options.group = fmt::format("group{}", i);
        consumers.push_back(
            std::make_unique<client::Consumer>(client.env(), cluster.link_options(), options));
        consumers.back()->start();
    }
    const Catalog& catalog = started.leader->broker()->catalog();
    const MutationId before = catalog.last_mutation();
    MORTAR_TRY(cluster.await("every group has one member", seconds(15), [&] {
        return std::ranges::all_of(
            catalog.groups(), [](const auto& each) { return each.second.members.size() == 1; });
    }));
    cluster.wait(seconds(2));
    return cluster.expect(Got(catalog.last_mutation().value - before.value) <= GROUP_COUNT,
                          "each join takes one mutation");
}

}  // namespace mortar::sim
