// An election in an acceptance test takes a course that is rare but legal, and the test must allow for it.
#include <utility>

#include "core/replica/timing.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/late_votes.h"
#include "sim/regression/regression.h"

namespace mortar::sim {
namespace {

// Once the leader is cut off, both followers sleep through their election delays. They wake at the same moment, and each
// stands before the other one's request has arrived.
Result<bool> split_a_vote(DrillCluster& cluster, PartitionKey log, ProducerId producer) {
    static constexpr Duration ASLEEP_FROM = LEASE - HEARTBEAT_INTERVAL * 2;
    static constexpr Duration ASLEEP_UNTIL =
        LEASE + ELECTION_DELAY_PER_RANK * 3 + ELECTION_JITTER_MAX;
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& one = cluster.draw_other(leader);
    BrokerNode& other = cluster.third(leader, one);
    const std::vector<PathFaultId> distance =
        cluster.break_link(one, other, {.is_blocked = false, .latency = milliseconds(10)});
    for (SimNode* node : {&one.node(), &other.node()})
        cluster.world().after(ASLEEP_FROM, [node] { node->pause(ASLEEP_UNTIL - ASLEEP_FROM); });
    Result<bool> is_decided = append_after_a_vote(cluster, log, producer);
    cluster.heal(distance);
    return is_decided;
}

}  // namespace

// The preferred node is late when the test restarts the cluster, so another one leads at first.
Result<void> hand_over_while_a_backup_is_idle(Site& site) {
    MORTAR_TRY(site.restart_all());
    BrokerNode& preferred = *site.cluster().brokers().front();
    preferred.configure = [&node = preferred.node(), is_first = true](BrokerOptions&) mutable {
        if (std::exchange(is_first, false))
            node.disk().faults().stalled_until = node.world().now() + LEASE * 4;
    };
    return accept_backup_holds(site);
}

Result<void> let_the_old_leader_decide_a_split_vote(Site& site) {
    constexpr std::uint64_t ATTEMPTS_MAX = 20;
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(site.restart_all());
    MORTAR_TRY(cluster.create_topic(VOTED_TOPIC));
    const PartitionKey log = MORTAR_TRY(site.publish(VOTED_TOPIC)).log;
    // The winner has the record for a while before it is installed.
    for (const auto& broker : cluster.brokers())
        broker->node().disk().faults().slow_files = {.prefix = "replica/state",
                                                     .delay = milliseconds(5)};
    // The old leader may stand again before the candidate's request reaches it.
    bool is_decided = false;
    for (std::uint64_t attempt = 1; attempt <= ATTEMPTS_MAX && !is_decided; ++attempt)
        is_decided = MORTAR_TRY(split_a_vote(cluster, log, ProducerId(attempt)));
    MORTAR_TRY(cluster.expect(is_decided, "the old leader decides a split vote"));
    MORTAR_TRY(cluster.await_healthy());
    return site.expect_acknowledged();
}

}  // namespace mortar::sim
