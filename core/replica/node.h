// ReplicaNode is the state machine of one cluster member:
//
//   follower --timeout--> pre-candidate --pre-vote won--> candidate --elected--> leader
//       ^                       |                             |                    |
//       +-----------------------+-----------------------------+--------------------+
//
// Only the fiber in run changes the role, through the become_* functions. A single node takes the same
// path with a majority of one. Other fibers route peers' messages and log events to the role and to the
// components that work in every role. Those that follow a leader are among them: a pre-candidate still
// follows the old leader, and a deposed leader follows the new one while its own fibers end.
// Owns:      the role, the components and their fibers, which end before run returns. PromiseStore,
//            ReplicatedLogs, the roster and the Office outlive it.
// Errors:    check_*: STALE_LEADER_EPOCH with the leader's address, LEASE_EXPIRED,
//            IN_SYNC_REPLICAS_NOT_ENOUGH, QUORUM_LOST.
// Suspends:  run, await_leader, on_frame.
// Durable:   every promise before the vote is sent; the installed epoch before INSTALLED is sent.
// Invariant: at most one node serves in a leader epoch, and no other node acknowledges anything.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "core/env/env.h"
#include "core/fiber/mutex.h"
#include "core/peer/peer_channel.h"
#include "core/replica/election/acceptor.h"
#include "core/replica/leader_role.h"
#include "core/replica/peer_contact.h"
#include "core/replica/repair/log_repair.h"
#include "core/replica/repair/mark_clearer.h"
#include "core/replica/replication/follower_installer.h"
#include "core/replica/replication/read_server.h"

namespace mortar {

class OfflineLogs;

enum class Role : std::uint8_t { FOLLOWER, CANDIDATE, LEADER };
constexpr std::string_view role_name(Role role) {
    return role == Role::LEADER ? "leader" : role == Role::CANDIDATE ? "candidate" : "follower";
}
// contract 5: mortarmq_quorum_state.
enum class QuorumState : std::uint8_t { HEALTHY = 0, SOFT = 1, READ_ONLY = 2 };

struct ReplicaStatus {
    Role role = Role::FOLLOWER;
    bool is_in_office = false;
    LeaderEpoch leader_epoch;  // promised, or of the own term
    std::optional<NodeId> leader;
    LeaderEpoch known_epoch;     // in which that leader serves
    std::string leader_address;  // of its client listener; empty when unknown
    MonoTime lease_until;        // of a leader, by its own clock
    QuorumState quorum_state = QuorumState::READ_ONLY;
    bool is_blank = false;
    bool needs_repair = false;     // marked, corrupt or unreadable data on this node
    std::optional<Error> trouble;  // while no leader is known: why the latest election gave none
    std::vector<FollowerStatus> followers;
    // This node led until no majority answered it, and has heard from none since.
    bool has_lost_majority = false;
    bool is_removed = false;
    bool waits_to_join = false;
    // With a leader: why no other node may be stopped now. Empty if one may.
    std::string not_ready;
};

// What a leader in office holds.
struct OfficeHeld {
    LeaderEpoch leader_epoch;
    MonoTime lease_until;  // by its own clock
};

class ReplicaNode final : public peer::PeerHandler,
                          public ReplicatedLogObserver,
                          private Leadership {
  public:
    ReplicaNode(Env& env, ReplicaOptions options, PromiseStore& store, ReplicatedLogs& logs,
                peer::PeerRoster* peers, Office& office);
    ~ReplicaNode() override;

    // Until stop, or an error that this node cannot go on with.
    Result<void> run(Fiber& fiber);
    // A leader hands over first.
    void stop();
    // What this node has in its memory as leader is not what stands in its logs any more: it leads no more in this epoch.
    void leave_office(std::string why) { step_down(std::move(why)); }
    // A leader ends its term and stands again at once.
    void request_election();
    // A leader starts to hand over to that node, or to the best follower, and returns which. Asked for itself, it does nothing.
    // OUT_OF_RANGE says why that node cannot take over.
    Result<NodeId> request_transfer(std::optional<NodeId> successor);
    // A leader begins that change, unless it is running or done already. It takes effect with an election that follows at once, and
    // must be requested again if that election does not bring it. OUT_OF_RANGE says why it is refused.
    Result<void> change_members(const MembershipChange& change);
    // Of a leader.
    Result<MembershipReport> report_members() const;
    // Before the first connection: calls ReplicaOptions::on_members if this node was installed with other members than the configured.
    void announce_members() { members_.refresh(); }
    // Nothing while they are the configured ones.
    const std::optional<ClusterMembership>& membership() const { return store_.membership(); }
    // In the order in which they are preferred as leader.
    const std::vector<NodeId>& voters() const { return options_.priority; }
    // Where clients reach the members, separated by commas. Empty while they are the configured ones, or while this node
    // knows the addresses of fewer than half of the voters.
    std::string client_addresses() const;
    // A removed node goes by the members that it was last told of.
    bool is_member(NodeId node) const;
    bool is_removed() const;
    // It has been removed, and is connected to a member.
    bool can_refer_to_members() const;
    // That this node can name to its clients.
    std::optional<KnownLeader> leader_for_clients() const;
    NodeId node_id() const { return options_.self; }

    Result<void> check_leading() const;
    // And no other leader can be in office.
    Result<void> check_lease() const;
    // And something can be expected to commit: a PUB, or what settles a message.
    Result<void> check_publish() const;
    Result<void> check_settle() const;
    // Besides check_publish, of one log: what is appended to it can be expected to commit.
    Result<void> check_append(const ReplicatedLog& log) const;
    // It leads, and is not in read-only mode.
    bool is_writable() const;
    // A PUB to this log was not committed in time: it takes nothing until something of it commits, the node is read-only
    // until something commits.
    void on_quorum_timeout(const ReplicatedLog& log);
    // Whether this node leads, and has yet to send this record to a connected follower.
    bool is_awaited(PartitionKey key, Sequence sequence) const {
        return leader() != nullptr && leader()->is_awaited(key, sequence);
    }
    // Of a leader: the voters that respond, keep up, and have a good disk and intact replicas. Readers may be sent to them.
    std::vector<NodeId> readable_followers() const {
        return is_serving() ? leader()->readable_followers() : std::vector<NodeId>();
    }
    // For reading on a follower.
    ReadIndex& read_index() const { return follower_.read_index(); }
    // It may be long gone.
    const std::optional<KnownLeader>& last_known_leader() const { return tracker_.last_known(); }
    // UPGRADE_REQUIRED names a node that is not known to speak this peer protocol.
    Result<void> check_peers_speak(std::uint16_t version) const;
    // A node that did not speak it at its last handshake.
    std::optional<NodeId> find_older_peer(std::uint16_t version) const;
    // While the disk has almost no space, a follower takes no more messages.
    void on_space_sampled(const SpaceSample& space);
    OfflineLogs& offline_logs() { return *offline_; }
    Lineage& lineage() { return lineage_; }
    // It runs without peer links.
    bool is_single() const { return options_.is_single(); }
    // A PUB is then acknowledged as LOCAL.
    bool has_one_voter() const { return options_.nodes.size() == 1; }
    ReplicaStatus status() const;
    // A follower's lag as operators see it. 0 unless this node leads.
    std::uint64_t lacking_count(NodeId follower) const {
        return leader() == nullptr ? 0 : leader()->lacking_count(follower);
    }
    // It then learns of a new leader or of new metadata late or never, because it must save them first.
    bool has_slow_disk() const;
    // It does not serve, and has heard from no majority for some time or has a slow disk and no leader. Clients should ask another node.
    bool is_cut_off() const;
    // The same, of a leader's office alone: cheap enough to be asked at every turn of a simulated cluster.
    std::optional<OfficeHeld> office_held() const;
    // Until a leader can be named, or none is to be expected soon; not beyond the deadline.
    void await_leader(Fiber& fiber, MonoTime deadline);
    const CareStats& care() const { return caretaker_.stats(); }
    Event& changed() { return signal_.event(); }

    void on_channel_up(peer::PeerChannel& channel) override;
    void on_channel_down(peer::PeerChannel& channel) override;
    Result<void> on_frame(Fiber& fiber, peer::PeerChannel& channel, peer::Op op,
                          ByteSpan payload) override;

    void on_appended(ReplicatedLog& log) override;
    void on_flushed(ReplicatedLog& log) override;
    void on_state_changed(ReplicatedLog& log) override;
    void on_opened(ReplicatedLog& log) override;
    void on_retired(PartitionKey key) override;

  private:
    // Waits until its election timeout expires.
    struct FollowerRole {
        Duration jitter;
    };
    // Asks whether it could win, without using up an epoch.
    struct PreCandidateRole {
        LeaderEpoch proposed_epoch;
    };
    // Collects votes, and fetches the chosen replicas.
    struct CandidateRole {
        LeaderEpoch leader_epoch;
        std::unique_ptr<HeartbeatSender> heartbeats;  // once a majority has voted
    };

    // Transitions.
    void become_follower();
    PreCandidateRole& become_pre_candidate();
    CandidateRole& become_candidate();
    LeaderRole& become_leader(ElectionWon won);

    // What the node does in each role.
    Result<void> await_election_timeout(Fiber& fiber, const FollowerRole& role);
    Result<void> rejoin_as_blank(Fiber& fiber);
    Result<void> campaign(Fiber& fiber);
    Result<bool> pre_vote(Fiber& fiber, const PreCandidateRole& role);
    Result<ElectionWon> elect(Fiber& fiber, CandidateRole& role);
    Result<void> lead(Fiber& fiber, LeaderRole& role);
    Result<void> on_campaign_failed(const Error& error);

    // Null in other roles. Valid until the next suspension.
    LeaderRole* leader() { return std::get_if<LeaderRole>(&role_); }
    const LeaderRole* leader() const { return std::get_if<LeaderRole>(&role_); }
    // Of a leader, or of a candidate that has its majority.
    HeartbeatSender* heartbeats() const;
    bool is_leading() const override;
    bool is_serving() const override;
    bool holds_lease() const override;
    std::optional<Sequence> given_through(NodeId follower, PartitionKey key) const override {
        return is_leading() ? leader()->given_through(follower, key) : std::nullopt;
    }
    void step_down(std::string reason) override;

    void on_members_changed();
    std::unique_ptr<HeartbeatSender> make_heartbeats(
        LeaderEpoch leader_epoch, const std::optional<ClusterMembership>& members);
    std::string client_address_of(NodeId node) const;
    bool is_fetch_needed() const;
    bool needs_repair() const;
    bool has_hung_disk() const;
    bool reaches_all_peers() const;
    std::string why_not_ready(const KnownLeader& known) const;
    MarkClearer::Hooks mark_hooks();

    // Routing.
    Result<void> on_control_request(Fiber& fiber, peer::PeerChannel& channel, peer::Op op,
                                    ByteSpan payload);
    Result<void> on_bulk_request(Fiber& fiber, peer::PeerChannel& channel, peer::Op op,
                                 ByteSpan payload);
    Result<void> on_response(NodeId node, peer::Op op, ByteSpan payload);
    void on_refused(NodeId node, const peer::Refused& refused);
    void offer_to_follower(ReplicatedLog& log);
    Result<void> repair(Fiber& fiber, PartitionKey key);

    Env& env_;
    ReplicaOptions options_;
    PromiseStore& store_;
    ReplicatedLogs& logs_;
    peer::PeerRoster* peers_;  // null on a single node
    Office& office_;

    MemberDirectory members_;  // first, because it corrects options_
    NodeSignal signal_;
    Mutex reconciling_;  // held by whoever makes the logs match a peer's
    EpochTracker epochs_;
    LeaderTracker tracker_;
    ElectionScheduler elections_;
    Lineage lineage_;
    SpaceBudget space_;
    std::unique_ptr<PeerRequests> requests_;  // null on a single node
    CatchUp catch_up_;
    Caretaker caretaker_;
    Election election_;
    FollowerSide follower_;
    LogRepair repair_;
    FollowerInstaller installer_;
    MarkClearer marks_;
    LinkProber prober_;
    Acceptor acceptor_;
    ReadServer reads_;
    std::unique_ptr<OfflineLogs> offline_;

    std::variant<FollowerRole, PreCandidateRole, CandidateRole, LeaderRole> role_;
    bool has_served_ = false;  // since this process started
    bool has_lost_majority_ = false;
    PeerContact contact_;
};

}  // namespace mortar
