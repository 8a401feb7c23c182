// ReadIndex lets a follower serve reads that are as fresh as the leader's. Before a read, the follower asks its leader. The leader
// checks its lease, sends every commit position that the follower has not heard, and then confirms on the same connection.
// Errors:    STALE_LEADER_EPOCH if this node follows no leader that can confirm, or has stopped following it; FOLLOWER_LAG if the
//            leader finds this node out of sync; TIMED_OUT; CANCELLED.
// Suspends:  what takes Fiber&.
// Invariant: after confirm, the catalog has every mutation that was committed before the call, and known_commit covers every
//            record that was.
#pragma once

#include <map>
#include <optional>

#include "core/fiber/event.h"
#include "core/peer/peer_channel.h"
#include "core/replica/replicated_log.h"

namespace mortar {

class ReadIndex {
  public:
    struct Confirmation {
        LeaderEpoch leader_epoch;
        std::uint64_t number = 0;
    };

    explicit ReadIndex(ReplicatedLogs& logs) : logs_(logs) {}

    // Before the node follows anybody. Otherwise it keeps no positions and confirms nothing.
    void enable() { is_enabled_ = true; }

    Result<Confirmation> confirm(Fiber& fiber, MonoTime deadline);
    // Since then, this node has followed the same leader on the same connection, and has found no log that differs from the leader's.
    bool holds(const Confirmation& confirmation) const {
        return confirmation.number > void_through_;
    }
    // Until the catalog has what was committed before the records that are readable now.
    Result<void> await_metadata(Fiber& fiber, const Confirmation& confirmation, MonoTime deadline);
    // The leader's commit position, or its base if that is later. It may be beyond the end of this node's log.
    Sequence known_commit(const ReplicatedLog& log) const;
    // Notified when confirmations stop holding.
    Event& voided() { return voided_; }

    // From FollowerSide and FollowerInstaller.
    void begin(LeaderEpoch leader_epoch, peer::PeerChannel& channel);
    // After begin. An earlier leader may have committed all of the base, although this one has no majority for it yet.
    void await_base(const std::map<PartitionKey, LogEnd>& base);
    void end();
    void void_confirmations();
    // After its sections have been taken or refused.
    void on_append(const peer::Append& append);
    void on_reply(const peer::PeerChannel& channel, const peer::ReadIndexReply& reply);
    void on_retired(PartitionKey key) { unreached_.erase(key); }

  private:
    void ask_if_wanted();

    ReplicatedLogs& logs_;
    bool is_enabled_ = false;
    LeaderEpoch leader_epoch_;
    peer::PeerChannel* channel_ = nullptr;
    // Numbers of requests. A reply answers all up to its own.
    std::uint64_t wanted_ = 0;
    std::uint64_t asked_ = 0;
    std::uint64_t answered_ = 0;
    std::uint64_t confirmed_ = 0;
    std::uint64_t void_through_ = 0;
    Sequence metadata_commit_seq_;
    std::map<PartitionKey, Sequence> unreached_;  // commit positions that the logs could not take
    Event advanced_;
    Event voided_;
};

}  // namespace mortar
