// Faults of one node, link or consumer that do not heal, and that heartbeats do not show.
#include <algorithm>
#include <iterator>

#include "core/replica/leader_role.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"

namespace mortar::sim {
namespace {

constexpr const char* LASTING_TOPIC = "events";
constexpr Duration NOTICED_WITHIN = seconds(5);

Result<void> separate_the_followers(DrillCluster& cluster) {
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& one = cluster.draw_other(leader);
    BrokerNode& other = cluster.third(leader, one);
    const std::vector<PathFaultId> cuts = cluster.break_link(one, other);
    MORTAR_TRY(cluster.await("followers that cannot elect a leader are not healthy", NOTICED_WITHIN,
                             [&] { return !one.is_healthy() && !other.is_healthy(); }));
    cluster.heal(cuts);
    return {};
}

// Commits take one of these syncs, and a vote takes three. Both followers may be slow, as on shared storage.
Result<void> fail_over_with_a_slow_disk(Site& site) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& one = cluster.draw_other(leader);
    const FileFault slow{.prefix = "replica",
                         .delay = milliseconds(cluster.rng().between(250, 600))};
    one.node().disk().faults().slow_files = slow;
    if (cluster.rng().one_in(2))
        cluster.third(leader, one).node().disk().faults().slow_files = slow;
    cluster.kill(leader);
    MORTAR_TRY(cluster.await_leader(HEALED_SERVICE_WITHIN));
    MORTAR_TRY(site.publish(LASTING_TOPIC));
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().slow_files = {};
    cluster.start(leader);
    return {};
}

// Its heartbeats keep the other two from voting. Without a prefix the whole disk hangs; with one, its probes still succeed.
Result<void> hang_the_disk_of_a_candidate(Site& site, const char* prefix = nullptr) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode* candidate = nullptr;
    cluster.kill(leader);
    const MonoTime limit = cluster.world().now() + HEALED_SERVICE_WITHIN;
    while (candidate == nullptr && cluster.world().step(limit)) {
        for (const auto& broker : cluster.brokers()) {
            if (broker->is_ready() &&
                broker->broker()->replica_status().lease_until > broker->node().clock().now())
                candidate = broker.get();
        }
    }
    if (candidate == nullptr) return cluster.expect(false, "a node wins an election");
    const MonoTime until = cluster.world().now() + seconds(20);
    DiskFaults& faults = candidate->node().disk().faults();
    if (prefix == nullptr) faults.stalled_until = until;
    if (prefix != nullptr) faults.slow_files = {.prefix = prefix, .stalled_until = until};
    cluster.start(leader);
    MORTAR_TRY(cluster.await_leader(seconds(15)));
    MORTAR_TRY(site.publish(LASTING_TOPIC));
    cluster.wait(until - cluster.world().now());
    faults.slow_files = {};
    return {};
}

Result<void> drop_large_packets_of_the_leader(DrillCluster& cluster) {
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    PathFault gray;
    gray.crawls_above_bytes = 1'400;
    std::vector<PathFaultId> faults;
    for (const auto& peer : cluster.brokers()) {
        if (peer.get() == &leader) continue;
        std::ranges::copy(cluster.break_link(leader, *peer, gray), std::back_inserter(faults));
    }
    if (cluster.rng().one_in(2)) {
        // It returns with the longest log, and wins the election.
        TestClient client(cluster);
        const TopicId topic_id = leader.broker()->catalog().find_topic(LASTING_TOPIC)->topic_id;
        const ByteVector value(16u << 10);
        const wire::Pub pub{topic_id, PartitionIndex(0), {}, {}, 0, {}, value};
        const auto send = [&pub](Fiber& fiber, const client::QueryContext& context) {
            return client::request_until(
                fiber, context.env, context.link, wire::Op::PUB,
                [&pub] { return client::encoded(pub); }, context.env.clock.now() + seconds(1));
        };
        MORTAR_TRY(cluster.expect(!client.run(send).ok(), "a large record reaches no follower"));
        BrokerNode& absent = cluster.draw_other(leader);
        cluster.kill(absent);
        cluster.restart(leader);
        cluster.wait(seconds(5));
        cluster.start(absent);
        MORTAR_TRY(cluster.await_leader(seconds(60)));
    }
    MORTAR_TRY(cluster.publish(LASTING_TOPIC, 64u << 10));
    MORTAR_TRY(cluster.expect(cluster.leader() != &leader,
                              "a leader whose links carry no records gives way"));
    cluster.heal(faults);
    return {};
}

void fail_next_creation(BrokerNode& broker) {
    const std::uint32_t last = broker.broker()->catalog().topics().rbegin()->first.value;
    broker.node().disk().faults().fails =
        [failing = "topics/" + std::to_string(last + 1)](const DiskOperation& each) {
            return each.path.starts_with(failing);
        };
}

Result<void> delete_after_a_failing_creation(Site& site, TopicId existing) {
    DrillCluster& cluster = site.cluster();
    // A clean shutdown moves the records from the journal to a segment.
    BrokerNode& follower = cluster.draw_other(*MORTAR_TRY(cluster.await_healthy()));
    MORTAR_TRY(site.stop(follower));
    cluster.start(follower);
    MORTAR_TRY(cluster.await_healthy());
    const std::string directory = partition_folder(existing.value, 0);
    MORTAR_TRY(
        cluster.expect(!follower.cached_image().names(directory).empty(), "the topic has files"));
    fail_next_creation(follower);
    MORTAR_TRY(cluster.create_topic("unopened"));
    MORTAR_TRY(cluster.delete_topic(LASTING_TOPIC));
    MORTAR_TRY(cluster.await("a deletion frees a node that cannot create a topic",
                             HEALED_SERVICE_WITHIN,
                             [&] { return follower.cached_image().names(directory).empty(); }));
    follower.node().disk().faults().fails = nullptr;
    MORTAR_TRY(cluster.publish("unopened", 0));
    MORTAR_TRY(cluster.await_healthy());
    return {};
}

// The follower that stands first would win, and wait for the topic.
Result<void> fail_over_with_a_failing_creation(Site& site) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& follower = *cluster.brokers()[cluster.brokers().front().get() == &leader ? 1 : 0];
    fail_next_creation(follower);
    MORTAR_TRY(cluster.create_topic("unopened-by-a-candidate"));
    // It learns of the commit.
    cluster.wait(seconds(1));
    cluster.kill(leader);
    cluster.wait(seconds(2));
    cluster.start(leader);
    MORTAR_TRY(cluster.await_leader(seconds(10)));
    follower.node().disk().faults().fails = nullptr;
    return {};
}

Result<void> stop_during_a_failing_creation(Site& site) {
    DrillCluster& cluster = site.cluster();
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    fail_next_creation(leader);
    TestClient client(cluster);
    const auto declare = [](Fiber& fiber, const client::QueryContext& context) {
        return client::request_until(
            fiber, context.env, context.link, wire::Op::DECLARE,
            [] {
                return client::encoded(wire::Declare{"unopened-by-a-leader", 1});
            },
            context.env.clock.now() + seconds(1));
    };
    MORTAR_TRY(
        cluster.expect(!client.run(declare).ok(), "the creation waits for the leader's disk"));
    MORTAR_TRY(site.stop(leader));
    leader.node().disk().faults().fails = nullptr;
    cluster.start(leader);
    MORTAR_TRY(cluster.await_healthy());
    return {};
}

// The new topic is committed, so only another leader can serve it.
Result<void> hand_over_after_a_failing_creation(DrillCluster& cluster) {
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    fail_next_creation(leader);
    MORTAR_TRY(cluster.create_topic(LASTING_TOPIC));
    MORTAR_TRY(cluster.publish(LASTING_TOPIC, 0));
    MORTAR_TRY(cluster.expect(cluster.leader() != &leader,
                              "a leader that cannot create a topic hands over"));
    leader.node().disk().faults().fails = nullptr;
    return {};
}

// It has no partition until it confirms, so its PULL waits for as long as the broker allows.
Result<void> leave_an_assignment_unconfirmed(Site& site) {
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(site.restart_all());
    MORTAR_TRY(cluster.await("the preferred node leads", PREFERRED_LEADER_WAIT * 2,
                             [&] { return cluster.leader() == cluster.brokers().front().get(); }));
    TestClient client(cluster);
    const TopicId topic_id = MORTAR_TRY(client.create_topic("unconfirmed")).topic_id;
    const ByteVector joined = MORTAR_TRY(client.send(client::encoded(wire::Sub{"deaf", topic_id})));
    const wire::SubResult member = MORTAR_TRY(wire::decode_sub_result(joined));
    const MonoTime joined_at = cluster.world().now();
    const auto is_about = [&](Duration expected) {
        const Duration passed = cluster.world().now() - joined_at;
        return passed > expected - milliseconds(100) && passed < expected + milliseconds(500);
    };
    MORTAR_TRY(client.send(client::encoded(wire::Pull{.subscription_id = member.subscription_id,
                                                      .member_id = member.member_id,
                                                      .membership_epoch = member.membership_epoch,
                                                      .assignment_epoch = member.assignment_epoch,
                                                      .ownership_epochs = {},
                                                      .wait_ms = 1'800})));
    MORTAR_TRY(cluster.expect(is_about(seconds(1)), "a PULL waits for poll_max_wait_ms at most"));
    const ByteVector heartbeat =
        client::encoded(wire::Heartbeat{member.subscription_id, member.member_id,
                                        member.membership_epoch, member.assignment_epoch});
    while (cluster.world().now() < joined_at + seconds(12) && client.send(heartbeat).ok())
        cluster.wait(milliseconds(200));
    return cluster.expect(is_about(seconds(10)), "a member has 10 s to confirm an ASSIGN");
}

}  // namespace

Result<void> accept_lasting_faults(Site& site) {
    DrillCluster& cluster = site.cluster();
    const TopicId topic_id = MORTAR_TRY(cluster.create_topic(LASTING_TOPIC));
    MORTAR_TRY(site.publish(LASTING_TOPIC));
    MORTAR_TRY(separate_the_followers(cluster));
    MORTAR_TRY(fail_over_with_a_slow_disk(site));
    MORTAR_TRY(hang_the_disk_of_a_candidate(site));
    MORTAR_TRY(drop_large_packets_of_the_leader(cluster));
    MORTAR_TRY(site.expect_acknowledged());
    MORTAR_TRY(delete_after_a_failing_creation(site, topic_id));
    MORTAR_TRY(fail_over_with_a_failing_creation(site));
    MORTAR_TRY(stop_during_a_failing_creation(site));
    MORTAR_TRY(hand_over_after_a_failing_creation(cluster));
    MORTAR_TRY(hang_the_disk_of_a_candidate(site, "replica/state"));
    return leave_an_assignment_unconfirmed(site);
}

}  // namespace mortar::sim
