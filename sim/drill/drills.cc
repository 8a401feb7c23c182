#include "sim/drill/drills.h"

#include <algorithm>

#include "core/base/assert.h"
#include "core/replica/election/disk_ranking.h"
#include "core/replica/leader_role.h"

namespace mortar::sim {
namespace {

constexpr std::uint64_t DRILL_WINDOW_BYTES_MAX = 128u << 10;

// A drill chooses its victims by their roles. A leader is healthy again before its last disk fault stops counting against it,
// and may still hand over.
Result<void> let_disk_trouble_pass(DrillCluster& cluster) {
    constexpr Duration FORGOTTEN_WITHIN = seconds(8);
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    const MonoTime limit = cluster.world().now() + FORGOTTEN_WITHIN;
    const auto has_passed = [&] {
        if (cluster.leader() != &leader || cluster.world().now() > limit) return true;
        const auto storage = leader.broker()->node_status().storage;
        return !storage || (!storage->is_failing && storage->sync_ms < SLOW_SYNC_MS);
    };
    return cluster.await("the leader's disk trouble passes", FORGOTTEN_WITHIN * 2, has_passed);
}

// Neither must a handover to a preferred node come in between.
Result<void> let_planned_handover_pass(DrillCluster& cluster) {
    constexpr Duration ROLES_NEEDED_FOR = seconds(10);
    BrokerNode& leader = *MORTAR_TRY(cluster.await_healthy());
    const ReplicaStatus status = leader.broker()->replica_status();
    const bool is_near = std::ranges::any_of(status.followers, [&](const FollowerStatus& follower) {
        return follower.node_id.value <= leader.index() &&
               leader.node().clock().now() - follower.in_sync_since >
                   PREFERRED_LEADER_WAIT - ROLES_NEEDED_FOR;
    });
    MORTAR_SOMETIMES(is_near, "drill: it waits for a planned handover");
    const MonoTime limit = cluster.world().now() + PREFERRED_LEADER_WAIT;
    if (is_near)
        return cluster.await("a handover passes", PREFERRED_LEADER_WAIT * 2, [&] {
            return cluster.leader() != &leader || cluster.world().now() > limit;
        });
    return {};
}

}  // namespace

std::uint64_t DrillScene::window_of_records() const {
    const std::uint64_t window = params["replication_window_bytes"];
    return window > DRILL_WINDOW_BYTES_MAX ? 0 : window + window / 2;
}

int checker_of(Drill drill) {
    return drill == Drill::RESTORE ? RESTORE_CHECKER : DRILL_CHECKER;
}

Result<void> run_drill(Drill drill, const DrillScene& scene) {
    MORTAR_TRY(let_disk_trouble_pass(scene.cluster));
    MORTAR_TRY(let_planned_handover_pass(scene.cluster));
    // A drill that takes a minority away needs the other nodes whole.
    const bool is_whole = scene.damaged == nullptr;
    MORTAR_TRY(scene.cluster.await_healthy());
    if (drill == Drill::FULL_FOLLOWER && is_whole) return drill_full_follower(scene);
    if (drill == Drill::STALLED_FOLLOWER) return drill_stalled_follower(scene);
    if (drill == Drill::MISSING_LOG) return drill_missing_log(scene);
    if (drill == Drill::LAGGING_PREFERRED && is_whole) return drill_lagging_preferred(scene);
    if (drill == Drill::BAD_LEADER_DISK) return drill_bad_leader_disk(scene);
    if (drill == Drill::RESTORE) return drill_restore(scene);
    if (drill == Drill::BUSY_NODES) return drill_busy_nodes(scene);
    if (drill == Drill::DEPOSED_LEADER && is_whole) return drill_deposed_leader(scene);
    if (drill == Drill::DEPOSED_MUTATION && is_whole) return drill_deposed_mutation(scene);
    if (drill == Drill::UNSYNCED_FOLLOWER && is_whole) return drill_unsynced_follower(scene);
    if (drill == Drill::RETENTION_HOLDS) return drill_retention_holds(scene);
    if (drill == Drill::REBUILD) return drill_rebuild(scene);
    if (drill == Drill::LOST_TAIL) return drill_lost_tail(scene);
    return drill_lost_node(scene);
}

}  // namespace mortar::sim
