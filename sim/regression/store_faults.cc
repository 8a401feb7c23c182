// Faults of the object store that a cluster must notice without a reader: a leader that alone has lost its access, and an object
// that has gone.
#include <algorithm>

#include "core/admin/object_store_report.h"
#include "core/replica/election/succession.h"
#include "sim/acceptance/tiered_topic.h"
#include "sim/regression/regression.h"
#include "sim/regression/watches.h"

namespace mortar::sim {
namespace {

constexpr Duration STORE_FAULT_NOTICED_WITHIN = seconds(10);
constexpr Duration PREFERRED_NODE_LEADS_WITHIN = PREFERRED_LEADER_WAIT + seconds(10);

// Ends with a healthy cluster, and with messages that only the store has.
Result<void> move_topic_to_store(Site& site, TieredTopic& topic) {
    MORTAR_TRY(site.restart_all());
    MORTAR_TRY(topic.create({{"local.retention.ms", "0"}}));
    MORTAR_TRY(topic.publish(90));
    MORTAR_TRY(topic.await_all_cold());
    MORTAR_TRY(site.cluster().await_healthy());
    return {};
}

bool finds_store_failing(BrokerNode& broker) {
    return broker.broker()->tier_status().traffic.failing_since.has_value();
}

Result<void> expect_leader_to_stay(DrillCluster& cluster, BrokerNode& leader, Duration duration,
                                   const std::string& what) {
    const LeaderEpoch leader_epoch = leader.replica_view().leader_epoch;
    cluster.wait(duration);
    return cluster.expect(
        cluster.leader() == &leader && leader.replica_view().leader_epoch == leader_epoch, what);
}

// No other node would do better.
Result<void> outlast_common_outage(DrillCluster& cluster, BrokerNode& leader, Duration duration) {
    const auto is_failing = [](const auto& broker) { return finds_store_failing(*broker); };
    set_store_outage(cluster, StoreOutage::REFUSES);
    MORTAR_TRY(cluster.await("every node finds the store failing", STORE_FAULT_NOTICED_WITHIN,
                             [&] { return std::ranges::all_of(cluster.brokers(), is_failing); }));
    MORTAR_TRY(expect_leader_to_stay(cluster, leader, duration,
                                     "the leader stays while no node can read the store"));
    set_store_outage(cluster, StoreOutage::NONE);
    MORTAR_TRY(cluster.await("every node finds the store working", STORE_FAULT_NOTICED_WITHIN,
                             [&] { return std::ranges::none_of(cluster.brokers(), is_failing); }));
    return expect_leader_to_stay(cluster, leader, duration,
                                 "the leader stays when the store returns");
}

// Empty unless the status that operators see has a fault of an object.
std::string reported_object_fault(BrokerNode& broker) {
    const std::shared_ptr<const ObjectStoreReport> report =
        broker.broker()->node_status().object_store;
    return report != nullptr && report->cold.fault ? report->cold.fault->detail : "";
}

}  // namespace

Result<void> cut_the_leader_off_from_the_store(Site& site) {
    DrillCluster& cluster = site.cluster();
    TieredTopic topic(cluster, "tiered");
    site.add_store();
    MORTAR_TRY(move_topic_to_store(site, topic));
    BrokerNode& preferred = *cluster.brokers().front();
    const auto leads = [&] { return cluster.leader() == &preferred; };
    MORTAR_TRY(cluster.await("the preferred node leads", PREFERRED_NODE_LEADS_WITHIN, leads));
    // The 100 s of a real node.
    const TierOptions options = preferred.options().tier;
    const Duration patience =
        options.ownership_interval + options.request_timeout + options.retry_delay_max;
    MORTAR_TRY(outlast_common_outage(cluster, preferred, patience * 2));

    const LoggedEvents events(preferred);
    preferred.node().store()->set_outage(StoreOutage::DENIES);
    MORTAR_TRY(cluster.await("the leader finds the store failing", STORE_FAULT_NOTICED_WITHIN,
                             [&] { return finds_store_failing(preferred); }));
    MORTAR_TRY(expect_leader_to_stay(cluster, preferred, patience / 2,
                                     "the leader stays through a short loss of the store"));
    MORTAR_TRY(cluster.await("a follower takes over from the leader that cannot read the store",
                             patience + STORE_FAULT_NOTICED_WITHIN,
                             [&] { return cluster.leader() != nullptr && !leads(); }));
    BrokerNode& successor = *cluster.leader();
    MORTAR_TRY(cluster.expect(events.has("leader_lacks_object_store"),
                              "the old leader logs why it hands over"));
    MORTAR_TRY(topic.publish(10));
    MORTAR_TRY(topic.await_all_cold());
    MORTAR_TRY(topic.read(Sequence(1), topic.last()));

    MORTAR_TRY(cluster.await("the old leader is in sync", STORE_FAULT_NOTICED_WITHIN, [&] {
        return std::ranges::all_of(successor.broker()->replica_status().followers,
                                   &FollowerStatus::is_in_sync);
    }));
    MORTAR_TRY(expect_leader_to_stay(cluster, successor, PREFERRED_NODE_LEADS_WITHIN,
                                     "a preferred node does not lead without the store"));
    preferred.node().store()->set_outage(StoreOutage::NONE);
    MORTAR_TRY(cluster.await("the preferred node leads once it can read the store",
                             PREFERRED_NODE_LEADS_WITHIN, leads));
    return topic.read(Sequence(1), topic.last());
}

Result<void> lose_an_object_that_nobody_reads(Site& site) {
    DrillCluster& cluster = site.cluster();
    const auto bucket = site.add_store();
    TieredTopic topic(cluster, "tiered");
    MORTAR_TRY(move_topic_to_store(site, topic));
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    const std::vector<SeenEntry> objects = topic.objects();
    MORTAR_TRY(cluster.expect(Got(objects.size()) >= 3, "the messages fill three objects"));

    const auto audit_count = [&leader] {
        return leader.broker()->tier_status().leader.value_or(TierLeaderStatus{}).audit_count;
    };
    // The next audit may have begun before the last upload.
    const std::uint64_t complete_count = audit_count() + 2;
    MORTAR_TRY(cluster.await("the leader audits all objects", TieredTopic::WORK_WITHIN,
                             [&] { return audit_count() >= complete_count; }));
    MORTAR_TRY(cluster.expect(reported_object_fault(leader).empty(),
                              "an audit of a complete store reports nothing"));

    const std::string& lost = objects[objects.size() / 2].name;
    bucket->corrupt(lost, SimBucket::Corruption::LOST, cluster.rng());
    MORTAR_TRY(cluster.await("the leader reports the missing object by its name",
                             TieredTopic::WORK_WITHIN,
                             [&] { return reported_object_fault(leader).contains(lost); }));
    return cluster.expect(Got(leader.broker()->cold_status().fault_count) == 0,
                          "no reader has met the missing object");
}

}  // namespace mortar::sim
