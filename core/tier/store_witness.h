// StoreWitness is a node's part in what the nodes tell each other about the object store.
// Shape:     a leader asks the other voters to read the end of an object, each through its own store.
//            A node that cannot write asks the others to try, with a PROVE that names no object and gets no response.
//            The nodes also pass on the random numbers of their leaders' terms, and keep them in memory only. A copy of the data
//            directories therefore never learns them, which tells an election from the start of a copy. After a restart of all
//            nodes, their sites do that.
// Errors:    ask_majority: STORE_UNAVAILABLE with a sentence that names each voter's answer; CANCELLED.
// Suspends:  run and ask_majority.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/env/env.h"
#include "core/peer/peer_channel.h"
#include "core/tier/object_proof.h"

namespace mortar {

class StoreWitness final : public peer::PeerHandler {
  public:
    using Read = std::function<Result<bool>(Fiber&, const ObjectProof&)>;
    using Voters = std::function<std::vector<NodeId>()>;

    StoreWitness(Env& env, const peer::StoreSite& site, Read read)
        : env_(env), site_(site), read_(std::move(read)) {}

    // Only in a cluster, before the peer links start. `next` gets all other messages.
    void attach(NodeId self, Voters voters, peer::PeerHandler& next);
    // Answers the leader until it is cancelled.
    void run(Fiber& fiber);

    // OK once a majority of the voters has read the object. The caller has done so itself.
    Result<void> ask_majority(Fiber& fiber, const ObjectProof& proof, MonoTime deadline);
    bool has_other_voters() const { return voters_() != std::vector{self_}; }
    void ask_to_write();
    // Whether a peer has asked for that since the last call.
    bool take_write_request() { return std::exchange(is_asked_to_write_, false); }
    void add_term(const peer::StoreTerm& term);
    // Whether a running node of this cluster has seen that term.
    bool knows_term(LeaderEpoch leader_epoch, std::uint64_t term) const {
        return terms_.contains({leader_epoch, term});
    }
    // This node's, and then those of its connected peers.
    std::vector<peer::StoreSite> sites() const;

    void on_channel_up(peer::PeerChannel& channel) override;
    void on_channel_down(peer::PeerChannel& channel) override;
    Result<void> on_frame(Fiber& fiber, peer::PeerChannel& channel, peer::Op op,
                          ByteSpan payload) override;

  private:
    using Channels = std::map<NodeId, peer::PeerChannel*>;
    // Of the voters that were asked. Nothing until one responds.
    using Answers = std::map<NodeId, std::optional<peer::ProofOutcome>>;
    struct Question {
        NodeId from;
        std::uint64_t number = 0;
        ObjectProof proof;
    };

    bool has_majority(const Answers& answers) const;
    std::string describe(const Answers& answers) const;
    Result<void> on_question(NodeId from, const peer::Prove& request);
    void answer(const Question& question, peer::ProofOutcome outcome);
    static peer::PeerChannel* find_usable(const Channels& channels, NodeId node);

    Env& env_;
    peer::StoreSite site_;
    Read read_;
    NodeId self_;
    Voters voters_ = [this] { return std::vector{self_}; };
    peer::PeerHandler* next_ = nullptr;
    Channels dialed_;  // both of lane CONTROL
    Channels accepted_;
    std::map<NodeId, peer::StoreSite> peer_sites_;  // while their accepted channels are up
    // It starts at random, so that a response to an earlier process matches nothing.
    std::uint64_t next_number_ = 0;
    std::map<std::uint64_t, Answers> polls_;
    Event answered_;
    std::deque<Question> questions_;
    std::size_t open_count_ = 0;  // of the questions that wait or run
    Event asked_;
    std::set<std::pair<LeaderEpoch, std::uint64_t>> terms_;
    bool is_asked_to_write_ = false;
};

}  // namespace mortar
