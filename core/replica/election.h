// election: the candidate's side: asks for votes, asks for promises, takes of each log the best copy, installs itself.
// Shape:    pre_vote promises nothing and costs nothing. run: own promise on disk, PREPARE, a majority of promises, the choice
//           log by log (choice.h), this node's logs made equal to what was chosen, all of it durable, installed_epoch on disk.
//           What comes then (INSTALL, office) is leader_role.h's.
// Owns:     the answers of the round under way.
// Errors:   run: ELECTION_TIMEOUT (too few answers, or it gives way to successor()),
//           UNCLEAN_ELECTION_REJECTED (the copies that answered may not be the best),
//           STALE_LEADER_EPOCH (a higher one is promised, or a leader was heard before this node had voted for itself),
//           LOG_CLOSED (a log of this node failed meanwhile), those of CatchUp, PromiseStore and wait_for_catalog, CANCELLED.
// Suspends: pre_vote, run.
// Durable:  when run returns OK, this node's copy of every log is the chosen one or is marked offline, and says so. After
//           UNCLEAN_ELECTION_REJECTED a node with orphan logs may have taken the chosen metadata, without being installed.
// Source:   design 4 (election, damage, blank nodes).
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/event.h"
#include "core/fiber/mutex.h"
#include "core/peer/peer_channel.h"
#include "core/replica/caretaker.h"
#include "core/replica/catch_up.h"
#include "core/replica/choice.h"
#include "core/replica/flow_limits.h"
#include "core/replica/fork_guard.h"
#include "core/replica/last_term.h"
#include "core/replica/lineage.h"
#include "core/replica/promise.h"
#include "core/replica/vote_confirmation.h"

namespace mortar {

inline constexpr Duration PRE_VOTE_TIMEOUT = milliseconds(300);
inline constexpr Duration ELECTION_TIMEOUT = milliseconds(1000);
// For a voter that has agreed in the pre-vote and stays connected. Saving a vote takes three syncs.
inline constexpr Duration SLOW_VOTE_TIMEOUT = seconds(5);
// A candidate that is still fetching after this long gives way to a voter that lacks much less.
inline constexpr Duration FETCH_PATIENCE = milliseconds(100);
inline constexpr std::size_t DURABLE_FIBERS_MAX = 8;  // logs that are made durable at one time

struct ReplicaOptions {
    NodeId self;
    std::vector<NodeId> nodes;         // all configured, ascending; one, three or five
    std::vector<NodeId> priority;      // of who leads, all of nodes
    peer::ClusterId new_cluster_id{};  // should this node be the first to lead
    std::uint64_t incarnation = 0;
    CareOptions care;
    // This node belongs to that cluster, or with a zero id to none: for handshakes from now on.
    std::function<void(const peer::ClusterId&)> on_joined;
    // The health of this node's disk. Null: it is not watched.
    std::function<peer::DiskReport()> disk = nullptr;
    // Whether that node has the same priority list. Null: all do.
    std::function<bool(NodeId)> shares_priority = nullptr;
    FlowLimits flow = {};
    // Asks for on_space_sampled sooner than usual. May be null.
    std::function<void()> sample_space = nullptr;
    // The data directory was made from an archive.
    bool is_restored = false;
    // Closes the channels to a node of another cluster. May be null.
    std::function<void(NodeId)> disconnect = nullptr;
    ForkGuard* forks = nullptr;          // may be null
    AwaitFormat await_format = nullptr;  // may be null

    bool is_single() const { return nodes.size() == 1; }
    std::size_t majority() const { return majority_of(nodes.size()); }
    // Whether so many of the other nodes make a majority together with this one.
    bool completes_majority(std::ptrdiff_t peer_count) const {
        return std::cmp_greater_equal(peer_count + 1, majority());
    }
    // Whether so many of the other nodes are a majority without this one.
    bool is_majority(std::ptrdiff_t peer_count) const {
        return std::cmp_greater_equal(peer_count, majority());
    }
    // The position in priority; lower is preferred.
    std::size_t rank_of(NodeId node) const {
        return static_cast<std::size_t>(std::ranges::find(priority, node) - priority.begin());
    }
    std::vector<NodeId> other_nodes() const {
        std::vector<NodeId> others = nodes;
        std::erase(others, self);
        return others;
    }
};

// What an election is told of this node and its logs, once leader_epoch is promised and the logs do not grow.
peer::PromiseGiven own_promise(ReplicatedLogs& logs, const PromiseStore& store,
                               LeaderEpoch leader_epoch);
// Checkpoints of all logs, several at a time; the first error, else LOG_CLOSED when one is closed and not among the marked.
Result<void> make_all_durable(Fiber& fiber, Env& env, ReplicatedLogs& logs,
                              const std::set<PartitionKey>& marked = {});

struct ElectionWon {
    LeaderEpoch leader_epoch;
    peer::ClusterId cluster_id{};
    Sequence metadata_commit_seq;
    std::vector<std::uint64_t> heard;     // incarnations that were connected when it began
    std::map<PartitionKey, LogEnd> base;  // of all logs that are not empty or offline
    std::vector<PartitionKey> offline;    // ascending
};

class Election {
  public:
    // peers: none in a cluster of one. moving: held by who makes logs equal to a copy.
    Election(Env& env, const ReplicaOptions& options, PromiseStore& store, ReplicatedLogs& logs,
             peer::PeerRoster* peers, CatchUp& catch_up, Caretaker& caretaker,
             const Lineage& lineage, Mutex& moving);

    // LOG_CLOSED: this node cannot lead now, and does not stand.
    Result<void> check_open() const;
    Result<bool> pre_vote(Fiber& fiber, LeaderEpoch candidate_epoch);
    // After one that had too few votes, for the operator: whose are missing, and why.
    std::string missing_votes() const;
    // After a run that failed: the voter that should stand at once, because it need not fetch what this node lacks.
    std::optional<NodeId> successor() const { return successor_; }
    // may_vote: this node for itself. on_majority: promises came in; from here on the followers must hear this node as a
    // leader.
    Result<ElectionWon> run(Fiber& fiber, LeaderEpoch leader_epoch,
                            const std::function<bool()>& may_vote,
                            const std::function<void()>& on_majority);

    // This node has led that term, and has stepped down.
    void set_last_term(LastTerm term) { last_term_ = std::move(term); }

    // In run, until the votes are in.
    bool is_gathering() const { return is_gathering_; }

    // That node may vote now, but was away or inside a lease when it was asked.
    void ask_again(NodeId node);

    void on_pre_vote_reply(NodeId node, const peer::PreVoteReply& reply);
    void on_promise(NodeId node, peer::PromiseGiven promise);
    void on_refused(NodeId node, LeaderEpoch promised_epoch);
    void on_connection_lost(NodeId node);
    void on_probe_reply(NodeId node, const peer::ProbeReply& reply) {
        confirmation_.on_reply(node, reply);
    }
    // Another candidate was promised more, or the node stops: the wait ends.
    void wake() { changed_.notify_all(); }

  private:
    template <class Message>
    void ask_all(const Message& message);
    Result<void> vote_for_self(Fiber& fiber, LeaderEpoch leader_epoch,
                               const std::function<bool()>& may_vote);
    Result<Choice> collect(Fiber& fiber, LeaderEpoch leader_epoch);
    Result<void> confirm_votes(Fiber& fiber);
    void on_voter_lost(NodeId node);
    bool is_vote_being_saved() const;
    Choice choose() const;
    bool may_go_offline() const;
    bool expects_another_vote() const;
    Result<void> check_closed_are_offline(const Choice& choice);
    Result<void> take_offline(Fiber& fiber, const Choice& choice, ElectionWon& won);
    Result<void> prepare_to_serve(Fiber& caller, LeaderEpoch leader_epoch,
                                  const std::vector<PartitionKey>& keys);
    Result<void> bring_online(Fiber& fiber, PartitionKey key);
    Result<void> still(LeaderEpoch leader_epoch) const;
    void log_votes(LeaderEpoch leader_epoch, const Choice& choice) const;
    Result<bool> resolve_by_metadata(Fiber& fiber, LeaderEpoch leader_epoch, const Choice& choice);
    Result<void> take_copies_or_give_way(Fiber& fiber, const Choice& choice, ElectionWon& won);
    Result<void> take_metadata(Fiber& fiber, const Choice& choice, ElectionWon& won);
    Result<void> take_copies(Fiber& fiber, const Choice& choice, ElectionWon& won);
    Result<void> take_copy(Fiber& fiber, LeaderEpoch leader_epoch, PartitionKey key,
                           const Choice& choice);
    Result<void> keep_own_copy(const LogChoice& chosen) const;

    Env& env_;
    const ReplicaOptions& options_;
    PromiseStore& store_;
    ReplicatedLogs& logs_;
    peer::PeerRoster* peers_;
    CatchUp& catch_up_;
    Caretaker& caretaker_;
    const Lineage& lineage_;
    Mutex& moving_;
    LeaderEpoch asked_epoch_;
    std::map<NodeId, peer::PreVoteReply> votes_;
    std::map<NodeId, peer::PromiseGiven> promises_;
    VoteConfirmation confirmation_;
    bool is_refused_ = false;
    bool has_waited_ = false;  // for all votes that can be expected
    bool is_gathering_ = false;
    MonoTime may_stand_closed_at_{};  // with a log that stays closed
    MonoTime give_up_at_ = NEVER;     // fetching
    std::optional<NodeId> successor_;
    std::optional<LastTerm> last_term_;
    MonoTime may_give_way_at_{};
    Event changed_;
};

}  // namespace mortar
