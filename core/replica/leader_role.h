// LeaderRole is the state of a node from winning an election until it is a follower again. The
// node's main fiber calls start, take_office, serve (if it is serving by then) and close.
// Owns:      replication (leader.h), the heartbeats with the lease, and their fibers, which close ends.
// Errors:    take_office: ELECTION_TIMEOUT and those of Office. take_office, serve: CANCELLED.
//            check_*: LEASE_EXPIRED, IN_SYNC_REPLICAS_NOT_ENOUGH, QUORUM_LOST.
// Suspends:  what takes Fiber&. Any fiber may call step_down meanwhile.
// Invariant: the phase only advances, so a leader serves once, and never after it stepped down or
//            released its lease. Nothing is appended before a majority is installed.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "core/replica/election/disk_ranking.h"
#include "core/replica/election/election.h"
#include "core/replica/election/election_scheduler.h"
#include "core/replica/election/heartbeat_sender.h"
#include "core/replica/election/last_term.h"
#include "core/replica/election/leader_tracker.h"
#include "core/replica/election/link_watch.h"
#include "core/replica/election/slow_link_watch.h"
#include "core/replica/election/succession.h"
#include "core/replica/leadership.h"
#include "core/replica/membership/member_changes.h"
#include "core/replica/node_signal.h"
#include "core/replica/repair/caretaker.h"
#include "core/replica/replication/leader.h"
#include "core/replica/replication/stall_detector.h"

namespace mortar {

inline constexpr Duration HAND_OVER_TIMEOUT = milliseconds(500);
// A leader that resigns neither votes nor stands for this long, so that the other nodes elect one of themselves.
inline constexpr Duration RESIGNED_WAIT = seconds(3);
// A leader steps down once so many heartbeats in a row have found its lease lapsed. They are counted instead of timed, so that a
// leader whose whole machine was paused first gets the chance to renew it.
inline constexpr int LAPSED_HEARTBEATS_MAX = 4;
// A new leader gives up if no majority responds to its heartbeats for this long.
inline constexpr Duration INSTALL_PATIENCE = seconds(2);

class LeaderRole final : public Leadership, private HeartbeatSender::Listener {
  public:
    LeaderRole(Env& env, const ReplicaOptions& options, ReplicatedLogs& logs,
               peer::PeerRoster* peers, Office& office, Caretaker& caretaker,
               ElectionScheduler& elections, LeaderTracker& tracker, NodeSignal& signal,
               MemberDirectory& members, ElectionWon won,
               std::unique_ptr<HeartbeatSender> heartbeats, std::function<bool()> needs_repair);

    // Sends INSTALL to the followers.
    void start();
    // Waits until a majority is installed, and starts serving. Also OK if the node stepped down or
    // is stopping instead.
    Result<void> take_office(Fiber& fiber);
    // Until the node steps down or stops.
    Result<void> serve(Fiber& fiber);
    void close(Fiber& fiber);

    bool is_leading() const override { return phase_ < Phase::DEPOSED; }
    bool is_serving() const override { return phase_ == Phase::SERVING; }
    bool is_closed() const { return phase_ == Phase::CLOSED; }
    bool holds_lease() const override;
    std::optional<Sequence> given_through(NodeId follower, PartitionKey key) const override {
        return replication_.given_through(follower, key);
    }
    void step_down(std::string reason) override;
    void request_election();
    // It happens as soon as that follower is in sync.
    void request_hand_over(NodeId successor) { succession_.request(successor); }
    // ReplicaNode::request_transfer describes it.
    Result<NodeId> request_transfer(std::optional<NodeId> successor);
    void on_repair_failed(PartitionKey key);
    // ReplicaNode's functions of the same names describe them.
    Result<void> change_members(const MembershipChange& change);
    MembershipReport report_members() const;
    // The members that this leader has ended its term for, so that the next election installs them.
    const std::optional<ClusterMembership>& next_members() const { return next_members_; }

    LeaderEpoch leader_epoch() const { return won_.leader_epoch; }
    std::vector<FollowerStatus> followers() const { return replication_.followers(); }
    std::uint64_t lacking_count(NodeId node) const { return replication_.lacking_count(node); }
    bool is_awaited(PartitionKey key, Sequence sequence) const {
        return replication_.is_awaited(key, sequence);
    }
    Sequence appended_through(PartitionKey key) const { return replication_.appended_through(key); }
    const std::vector<PartitionKey>& offline_logs() const { return won_.offline; }
    HeartbeatSender& heartbeats() const { return *heartbeats_; }
    // Why stopping a node now could leave a log without a majority. Empty if it could not.
    std::string find_weak_node() const;
    // ReplicaNode's function of the same name describes it.
    std::vector<NodeId> readable_followers() const;
    // What this leader has put into its logs. Complete once it has stepped down.
    LastTerm last_term() const;
    bool has_lost_majority() const { return lapsed_count_ >= LAPSED_HEARTBEATS_MAX; }

    // Only while serving. ReplicaNode's functions of the same names describe them.
    Result<void> check_lease() const;
    Result<void> check_publish() const;
    Result<void> check_settle() const;
    Result<void> check_append(const ReplicatedLog& log) const;
    bool is_writable() const;
    void on_commit_timeout(const ReplicatedLog& log) { stalls_.on_commit_timeout(log); }

    // Events of the BULK channel to a follower, and its responses.
    void on_channel_up(NodeId node) { send_install(node); }
    void on_channel_down(NodeId node);
    // The channel on which that follower fetches.
    void on_fetch_channel_down(NodeId node) { links_.on_lost(node); }
    void on_installed(NodeId node, const peer::Installed& installed);
    void on_flushed_by(NodeId node, const peer::Flushed& flushed);
    void on_log_gap(NodeId node, const peer::LogGap& gap);
    void on_read_index(NodeId node, const peer::ReadIndexRequest& request) {
        replication_.on_read_index(node, request, is_serving() && holds_lease());
    }
    void on_refused(NodeId node, const peer::Refused& refused);
    void on_heartbeat_ok(NodeId node, const peer::HeartbeatOk& response);
    void on_probe_reply(NodeId node, const peer::ProbeReply& reply) {
        slow_link_.on_reply(node, reply, env_.clock.now());
    }

    // Events of this node's logs.
    void on_appended(ReplicatedLog& log) { replication_.on_appended(log); }
    void on_flushed(ReplicatedLog& log);
    void on_opened(ReplicatedLog& log) { replication_.on_opened(log); }
    void on_retired(PartitionKey key);

  private:
    // In order; any but the last may be skipped.
    enum class Phase : std::uint8_t {
        INSTALLING,  // waits for a majority of installed nodes, then builds the Office
        SERVING,     // accepts client requests
        DRAINING,    // refuses new requests, but still replicates and commits
        DEPOSED,     // ignores its followers; the node may already follow another leader
        CLOSED,      // its fibers have ended
    };
    // What other fibers ask serve to do. A later one overrides an earlier one.
    enum class Request : std::uint8_t { NONE, HAND_OVER, LEAVE_SLOW_LINK, RESIGN, NEW_ELECTION };

    void enter(Phase next);
    peer::LeaderReport take_report() override;
    void on_tick() override;
    void report_follower_space();
    void watch_links();
    void watch_lease();
    void watch_link_speed();
    void watch_members();
    MemberProblems member_problems() const;
    Result<void> connect_to_learners(Fiber& fiber);
    Result<void> elect_next_members(Fiber& fiber);
    Result<void> wait_for_majority(Fiber& fiber);
    Result<void> wait_for_metadata_commit(Fiber& fiber);
    bool can_followers_elect() const;
    std::string weakness_of(const FollowerStatus& follower, bool needs_good_disk = true) const;
    void send_install(NodeId node);
    Result<void> hand_over(Fiber& fiber, std::optional<NodeId> successor);
    Result<void> resign(Fiber& fiber);
    Result<void> leave_slow_link(Fiber& fiber);
    void force_election();

    Env& env_;
    const ReplicaOptions& options_;
    ReplicatedLogs& logs_;
    peer::PeerRoster* peers_;
    Office& office_;
    Caretaker& caretaker_;
    ElectionScheduler& elections_;
    LeaderTracker& tracker_;
    NodeSignal& signal_;
    MemberDirectory& members_;
    std::function<bool()> needs_repair_;  // of this node

    ElectionWon won_;
    std::unique_ptr<HeartbeatSender> heartbeats_;
    Leader replication_;
    StallDetector stalls_;
    DiskRanking disks_;
    LinkWatch links_;
    SlowLinkWatch slow_link_;
    Succession succession_;
    std::map<NodeId, MonoTime> answered_at_;  // when each follower last responded to a heartbeat
    int lapsed_count_ = 0;
    Phase phase_ = Phase::INSTALLING;
    Request request_ = Request::NONE;
    std::optional<NodeId> transferred_to_;  // by an operator
    std::optional<ClusterMembership> next_members_;
    std::map<NodeId, std::optional<peer::SpaceReport>> space_reports_;
    std::map<NodeId, std::uint64_t> missing_bytes_;  // as the learners report them
};

// What a publisher is told while no follower is installed, and anybody once the lease has lapsed.
Error no_follower_error();
Error lease_expired_error();

}  // namespace mortar
