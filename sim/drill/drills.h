// Drills: faults that last, and operator procedures. One follows the faults of a run, once the cluster has healed. It puts the
// cluster into a state that does not pass by itself, and checks that what is promised for that state happens in time.
// Each drill begins and ends with a healthy cluster, and deletes its topics.
#pragma once

#include <cstdint>
#include <functional>

#include "sim/base/params.h"
#include "sim/drill/drill_cluster.h"

namespace mortar::sim {

inline constexpr int HEALTH_CHECKER = 60;
inline constexpr int DRILL_CHECKER = 61;
inline constexpr int RESTORE_CHECKER = 62;

// The values of the parameter "drill".
enum class Drill : std::uint8_t {
    NONE,
    LOST_NODE,
    FULL_FOLLOWER,
    STALLED_FOLLOWER,
    MISSING_LOG,
    LAGGING_PREFERRED,
    BAD_LEADER_DISK,
    RESTORE,
    BUSY_NODES,
    DEPOSED_LEADER,
    REBUILD,
    LOST_TAIL,
    UNSYNCED_FOLLOWER,
    DEPOSED_MUTATION,
    RETENTION_HOLDS
};

struct DrillScene {
    DrillCluster& cluster;
    const Params& params;
    StackPool& stacks;
    // The one broker that may have corruption which nobody has read yet; null if there is none.
    BrokerNode* damaged;

    // More than the replication window holds, unless that has its production size.
    std::uint64_t window_of_records() const;
};

int checker_of(Drill drill);
// A drill that an unrepaired disk rules out is replaced by LOST_NODE.
Result<void> run_drill(Drill drill, const DrillScene& scene);

// A node stays down, or two of five, and the others serve. Each returns with its disk or with an empty one.
Result<void> drill_lost_node(const DrillScene& scene);
// The preferred node is far behind when the leader restarts. A level node leads first.
Result<void> drill_lagging_preferred(const DrillScene& scene);
// A leader's disk stays full or slow. It hands over.
Result<void> drill_bad_leader_disk(const DrillScene& scene);
// A leader returns with a record that nobody else has, truncates it, and crashes after the next one.
Result<void> drill_deposed_leader(const DrillScene& scene);
// The same with a mutation, and without a crash.
Result<void> drill_deposed_mutation(const DrillScene& scene);
// The leader, or every node, has far more work than it can do. No election follows.
Result<void> drill_busy_nodes(const DrillScene& scene);
// A follower's disk stays full, also over an election or a restart, until a deletion, a purge or a limit frees it.
Result<void> drill_full_follower(const DrillScene& scene);
// A follower's disk hangs and its window is full. Metadata still reaches it.
Result<void> drill_stalled_follower(const DrillScene& scene);
// A follower that the majority needs cannot sync, and reconnects. What it holds does not count as confirmed.
Result<void> drill_unsynced_follower(const DrillScene& scene);
// A follower cannot open a new topic. Its other logs go on.
Result<void> drill_missing_log(const DrillScene& scene);
// A reader without a group holds its position, also across a failover, and a plain purge keeps unsettled messages.
Result<void> drill_retention_holds(const DrillScene& scene);
// A backup is restored in a world of its own, also with the slips that people make.
Result<void> drill_restore(const DrillScene& scene);
// A node of a new cluster loses a part of its data directory while the other replicas of a message are away.
Result<void> drill_rebuild(const DrillScene& scene);
// The same when the disk loses the last synced blocks of a segment or of the journal.
Result<void> drill_lost_tail(const DrillScene& scene);

}  // namespace mortar::sim
