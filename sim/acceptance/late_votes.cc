// Votes that cross with the old leader's messages. Random faults seldom hit these windows, so a script holds them open.
#include "sim/acceptance/late_votes.h"

#include "core/replica/timing.h"
#include "sim/acceptance/acceptance.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {
namespace {

SeenState saved_state(BrokerNode& broker) {
    return read_state(broker.durable_image()).value();
}

Sequence last_record(BrokerNode& broker) {
    return broker.broker()->topic(VOTED_TOPIC).value().partitions.at(0).last_seq.value();
}

// The PREPARE waits for the save of an earlier promise, and meanwhile the voter hears the leader again.
Result<void> hear_the_leader_before_a_vote(DrillCluster& cluster) {
    constexpr Duration STALL = seconds(14);
    BrokerNode& first_leader = *MORTAR_TRY(cluster.await_healthy());
    BrokerNode& voter = cluster.draw_other(first_leader);
    const std::vector<PathFaultId> absence = cluster.isolate(voter);
    cluster.restart(first_leader);
    BrokerNode& leader = *MORTAR_TRY(cluster.await_leader(DrillCluster::CALL_PATIENCE));
    BrokerNode& candidate = cluster.third(leader, voter);
    const LeaderEpoch epoch = leader.replica_view().leader_epoch;

    const MonoTime stalled_until = cluster.world().now() + STALL;
    voter.node().disk().faults().slow_files = {.prefix = "replica/state",
                                               .stalled_until = stalled_until};
    cluster.heal(absence);
    MORTAR_TRY(cluster.step_until("a node hears of the new leader", [&] {
        return voter.broker()->node_status().leader_epoch == epoch;
    }));
    // The candidate keeps asking, so it is usually first when the voter's lease ends too.
    const std::vector<PathFaultId> suspicion = cluster.break_link(leader, candidate);
    cluster.wait(seconds(4));
    const std::vector<PathFaultId> silence = cluster.break_link(leader, voter);
    cluster.wait(LEASE * 2);
    const std::vector<PathFaultId> cuts = cluster.break_link(candidate, voter);
    cluster.heal(silence);
    cluster.wait(stalled_until - cluster.world().now());
    const bool is_vote_late =
        saved_state(candidate).promised_epoch > epoch && cluster.leader() == &leader;
    MORTAR_SOMETIMES(is_vote_late, "acceptance: a vote waits until the leader is heard again");
    cluster.wait(LEASE / 2);
    MORTAR_TRY(cluster.expect(!is_vote_late || saved_state(voter).promised_epoch <= epoch,
                              "a node that hears the leader gives no vote"));
    cluster.heal(suspicion);
    voter.node().disk().faults() = {};
    cluster.heal(cuts);
    return {};
}

}  // namespace

Result<bool> append_after_a_vote(DrillCluster& cluster, PartitionKey log, ProducerId producer) {
    BrokerNode& deposed = *MORTAR_TRY(cluster.await_healthy());
    const LeaderEpoch old_epoch = deposed.replica_view().leader_epoch;
    BrokerNode* candidate = &cluster.draw_other(deposed);
    BrokerNode* voter = &cluster.third(deposed, *candidate);
    const auto has_voted = [old_epoch](BrokerNode* broker) {
        return saved_state(*broker).promised_epoch > old_epoch;
    };
    const std::vector<PathFaultId> delay = cluster.isolate(deposed);
    MORTAR_TRY(cluster.expect(!cluster.publish_first_of(producer, log, LEASE / 4).ok(),
                              "a leader acknowledges nothing alone"));
    MORTAR_TRY(cluster.step_until("two nodes hold an election",
                                  [&] { return has_voted(candidate) && has_voted(voter); }));
    if (voter->broker()->node_status().role != "follower") std::swap(candidate, voter);
    const bool is_split_vote = voter->broker()->node_status().role != "follower";
    const std::vector<PathFaultId> cuts = cluster.isolate(*candidate);
    cluster.heal(delay);
    const Sequence voted_end = last_record(*voter);
    const MonoTime until = cluster.world().now() + LEASE;
    // The old leader may be elected again, and then its record counts.
    const auto is_in_old_term = [&] { return saved_state(*voter).installed_epoch == old_epoch; };
    const LeaderEpoch voted_epoch = saved_state(*voter).promised_epoch;
    bool has_record = false;
    while (cluster.world().now() < until && is_in_old_term() &&
           saved_state(*voter).promised_epoch == voted_epoch) {
        has_record = last_record(*voter) != voted_end;
        // If both voted for themselves, this one can win with the old leader's vote, and must then fetch its record.
        const bool has_won = is_split_vote && saved_state(deposed).promised_epoch == voted_epoch;
        MORTAR_SOMETIMES(has_record && has_won, "acceptance: the old leader decides a split vote");
        MORTAR_TRY(cluster.expect(!has_record || has_won,
                                  "a node takes no APPEND from the old leader after its vote"));
        cluster.wait(milliseconds(1));
    }
    cluster.heal(cuts);
    return has_record;
}

Result<void> expect_late_votes_to_be_safe(Site& site) {
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(cluster.create_topic(VOTED_TOPIC));
    const PartitionKey log = MORTAR_TRY(site.publish(VOTED_TOPIC)).log;
    MORTAR_TRY(append_after_a_vote(cluster, log, ProducerId(1)));
    MORTAR_TRY(hear_the_leader_before_a_vote(cluster));
    MORTAR_TRY(cluster.await_healthy());
    return site.expect_acknowledged();
}

}  // namespace mortar::sim
