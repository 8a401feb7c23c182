// OfflineLogs works toward the return of the logs that an election took offline. Every node reads its replicas once and reports
// what is left to the leader. The leader calls an election as soon as one is provably complete, or an operator has given up the rest.
// Owns:      one fiber, which close ends, and the followers' latest reports.
// Errors:    QUORUM_LOST if a retry will help; DIVERGENT_COMMITTED if the operator must act first; those of the logs.
// Suspends:  what takes Fiber&.
// Invariant: only give_up changes an offline replica.
#pragma once

#include <functional>
#include <map>
#include <tuple>
#include <vector>

#include "core/fiber/group.h"
#include "core/replica/leader_role.h"
#include "core/replica/offline_choice.h"

namespace mortar {

class OfflineLogs {
  public:
    // serving: the node's role while it serves as leader, else null. reconciling: held by whoever makes logs match a peer's.
    OfflineLogs(Env& env, const ReplicaOptions& options, PromiseStore& store, ReplicatedLogs& logs,
                peer::PeerRoster* peers, Mutex& reconciling, std::function<LeaderRole*()> serving);
    void start();
    void close(Fiber& fiber) { fibers_.cancel_and_join(fiber); }

    // A log of this node has gone offline.
    void on_offline();
    void on_channel_down(NodeId node) { reports_.erase(node); }
    void on_report(NodeId node, peer::Offline report) { reports_[node] = std::move(report); }
    // The leader has tried to repair its replica. If no follower can help for long, an election takes the log offline.
    void on_repair_ended(PartitionKey key, const Result<void>& result);

    // The rest is for the leader. The log is offline, or quarantined on a single node.
    // committed: the log is known to have reached this record.
    Result<GiveUpPlan> plan(Fiber& fiber, PartitionKey key, Sequence committed);
    // OK if this node can carry the plan out. Otherwise it hands over to the one that can.
    Result<void> prepare(const GiveUpPlan& plan);
    // Trims this replica and makes it the one that the next election chooses. leader_epoch: in which the plan was made.
    Result<void> give_up(Fiber& fiber, PartitionKey key, const GiveUpPlan& plan,
                         LeaderEpoch leader_epoch);

  private:
    struct Survey {
        std::tuple<LogEnd, LogEnd, std::optional<Sequence>> of;  // the log's start, end and damage
        Sequence lost_through;
    };

    void run(Fiber& fiber);
    std::vector<PartitionKey> marked_logs() const;
    Result<void> survey(Fiber& fiber, PartitionKey key);
    std::optional<peer::OfflineReplica> own_replica(PartitionKey key) const;
    void send_report(const std::vector<PartitionKey>& keys) const;
    // Of this node and its installed followers, as far as they have reported.
    std::vector<ReplicaClaim> claims_of(const LeaderRole& leader, PartitionKey key) const;
    bool needs_election(const LeaderRole& leader) const;
    void call_election(LeaderRole& leader, const char* reason);

    Env& env_;
    const ReplicaOptions& options_;
    PromiseStore& store_;
    ReplicatedLogs& logs_;
    peer::PeerRoster* peers_;  // null on a single node
    Mutex& reconciling_;
    std::function<LeaderRole*()> serving_;
    std::map<PartitionKey, Survey> surveys_;
    std::map<NodeId, peer::Offline> reports_;
    std::map<PartitionKey, MonoTime> unrepaired_since_;
    MonoTime may_call_election_at_{};
    bool is_running_ = false;
    Group fibers_;
};

}  // namespace mortar
