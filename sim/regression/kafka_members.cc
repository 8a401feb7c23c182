// A member of a classic Kafka group leaves it, or vanishes.
#include "sim/acceptance/kafka_group_client.h"
#include "sim/regression/regression.h"
#include "sim/regression/steps.h"

namespace mortar::sim {
namespace {

constexpr const char* KAFKA_GROUP = "readers";

void without_rebalance_delay(BrokerOptions& options) {
    options.config.kafka_initial_rebalance_delay_ms = 0;
}

// Returns the only member of a stable group.
Result<kafka_wire::MemberClaim> form_kafka_group(DrillCluster& cluster, KafkaGroupClient& kafka,
                                                 Duration session_timeout) {
    const auto joined = MORTAR_TRY(kafka.join(KAFKA_GROUP, {SCRIPT_TOPIC}, session_timeout));
    MORTAR_TRY(cluster.expect(joined.code == kafka_wire::NO_ERROR && joined.members.size() == 1,
                              "the first member leads its group"));
    const kafka_wire::MemberClaim member{KAFKA_GROUP, joined.generation, {joined.member_id}};
    MORTAR_TRY(kafka.sync(member, SCRIPT_TOPIC));
    return member;
}

}  // namespace

// No request about the group arrives between the second member's join and the end of the first one's session.
Result<void> join_beside_a_dead_kafka_member(Site& site) {
    constexpr Duration SESSION_TIMEOUT = seconds(2);
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(start_for_script(site, without_rebalance_delay));
    KafkaGroupClient kafka(cluster);
    MORTAR_TRY(form_kafka_group(cluster, kafka, SESSION_TIMEOUT));
    const MonoTime last_heard = cluster.world().now();
    const auto joined = MORTAR_TRY(kafka.join(KAFKA_GROUP, {SCRIPT_TOPIC}));
    const Duration waited = cluster.world().now() - last_heard;
    MORTAR_TRY(
        cluster.expect(Got(waited) > SESSION_TIMEOUT / 2, "a join waits for the other member"));
    return cluster.expect(joined.code == kafka_wire::NO_ERROR && joined.members.size() == 1 &&
                              waited < SESSION_TIMEOUT + milliseconds(500),
                          "a join goes on without a member once its session has ended");
}

Result<void> lose_power_after_the_last_kafka_member_left(Site& site) {
    DrillCluster& cluster = site.cluster();
    MORTAR_TRY(start_for_script(site, without_rebalance_delay));
    KafkaGroupClient kafka(cluster);
    // A group without offsets may be removed once it is empty.
    MORTAR_TRY(kafka.commit(KAFKA_GROUP, SCRIPT_TOPIC, 1));
    const kafka_wire::MemberClaim member =
        MORTAR_TRY(form_kafka_group(cluster, kafka, seconds(600)));
    MORTAR_TRY(site.restart_all());
    const std::size_t stored_count = MORTAR_TRY(kafka.member_count(KAFKA_GROUP));
    MORTAR_TRY(cluster.expect(Got(stored_count) == 1, "a member outlasts a power loss"));
    // A response that waits for no sync now arrives long before any.
    for (const auto& broker : cluster.brokers())
        broker->node().disk().set_speed({.sync = milliseconds(100)});
    MORTAR_TRY(kafka.leave(member));
    for (const auto& broker : cluster.brokers())
        broker->node().disk().set_speed({});
    MORTAR_TRY(site.restart_all());
    const std::size_t left_count = MORTAR_TRY(kafka.member_count(KAFKA_GROUP));
    return cluster.expect(Got(left_count) == 0,
                          "a power loss does not undo the last member's leave");
}

}  // namespace mortar::sim
