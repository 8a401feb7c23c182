// leader: one term of a leader: sends records to the followers, keeps their positions, moves commit_seq.
// Shape:    for each follower one sender fiber. A log that grew is put on the sender's list; the sender takes what has
//           gathered into one APPEND (many logs, bytes shared with the logs), as long as less than the FlowLimits' window
//           is unconfirmed. Metadata goes first, and waits neither for the window nor for the rate.
//           Nothing here walks over all logs while records flow.
// Units:    positions are sequences; in flight in bytes of records.
// Owns:     its fibers, ended by close. Logs belong to ReplicatedLogs and may go between two suspensions.
// Suspends: close.
// Invariant: a follower counts for a log only while it is installed in this term, and only for what it confirmed; this node
//            only for what it has flushed. commit_seq never passes what a majority of such nodes has.
// Source:   design 4 (normal case), contract 8 (levels, soft gap).
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/event.h"
#include "core/fiber/group.h"
#include "core/peer/peer_channel.h"
#include "core/peer/peer_messages.h"
#include "core/replica/replicated_log.h"
#include "core/replica/replication/flow_limits.h"

namespace mortar {

inline constexpr std::size_t APPEND_SECTION_COUNT_MAX = 4096;
inline constexpr std::uint64_t SOFT_GAP_BYTES = 64u << 20;
// A follower that is behind, while another one is in sync, is sent at most so much, or twice what that one takes: records of
// long ago must not take the disk and the processors away from producers. Nobody's commit waits for it.
// A learner gets LEARNER_BYTES_PER_SECOND instead.
inline constexpr std::uint64_t BACKLOG_BYTES_PER_SECOND = 48u << 20;
inline constexpr Duration BACKLOG_BURST = milliseconds(100);
inline constexpr Duration SOFT_GAP_TIME = seconds(1);

struct Term {
    LeaderEpoch leader_epoch;
    std::vector<NodeId> followers;        // every other voter
    std::map<PartitionKey, LogEnd> base;  // as of taking office; absent = empty
    FlowLimits flow = {};
    std::vector<NodeId> learners = {};  // they get the same records, and count for nothing
};

struct FollowerStatus {
    NodeId node_id;
    bool is_connected = false;
    bool is_installed = false;
    bool is_in_sync = false;    // within the soft gap, and it takes every log
    bool needs_repair = false;  // it has marked, corrupt or unreadable data
    // Sequences appended here and not confirmed, over all logs. Of one that was not installed in this term yet: at least, since what
    // it lacks of older terms is not known.
    std::uint64_t lag_records = 0;
    std::uint64_t confirmed_bytes = 0;  // of records sent to it and confirmed in this term
    MonoTime in_sync_since = NEVER;     // NEVER while it is not
    std::uint64_t drained_count = 0;    // how often nothing was left to send to it
};

class Leader {
  public:
    // on_out_of_reach: of a follower that is no more installed, since it lacks metadata that only a snapshot has.
    Leader(Env& env, peer::PeerRoster* peers, ReplicatedLogs& logs, Term term,
           std::function<void(NodeId)> on_out_of_reach = {});
    ~Leader();
    Leader(const Leader&) = delete;
    Leader& operator=(const Leader&) = delete;

    const Term& term() const { return term_; }
    void start();
    // A majority is installed: everything in base is committed.
    void take_office();
    void close(Fiber& fiber);

    void on_appended(ReplicatedLog& log);
    void on_flushed(ReplicatedLog& log);
    void on_opened(ReplicatedLog& log);
    void on_retired(PartitionKey key);
    void on_installed(NodeId node, const peer::Installed& installed);
    void on_flushed_by(NodeId node, const peer::Flushed& flushed);
    void on_log_gap(NodeId node, const peer::LogGap& gap);
    // read_index.h describes it. holds_lease: and this node serves.
    void on_read_index(NodeId node, const peer::ReadIndexRequest& request, bool holds_lease);
    void on_repair_state(NodeId node, bool needs_repair);
    void on_channel_down(NodeId node);
    // Each heartbeat interval: followers hear of a commit_seq that no record carries, and lag is sampled.
    void on_tick();

    bool is_majority_installed() const;
    // A majority of nodes is there whose copies of this log count.
    bool can_commit(const ReplicatedLog& log) const;
    // The latest commit of anything; 0 before the first.
    MonoTime last_commit_at() const { return last_commit_at_; }
    std::vector<FollowerStatus> followers() const { return statuses(0, voting_count()); }
    std::vector<FollowerStatus> learners() const {
        return statuses(voting_count(), followers_.size());
    }
    // Its lag_records without the sequences of very large gaps. It may visit every log.
    std::uint64_t lacking_count(NodeId node) const;
    // Everything appended here is confirmed by this follower.
    bool has_all(NodeId node) const;
    // All followers take this log, and none has been sent this record.
    bool is_only_here(PartitionKey key, Sequence sequence) const;
    // A follower that takes this log has not been sent this record yet.
    bool is_awaited(PartitionKey key, Sequence sequence) const;
    // The last record that this leader has had of the log.
    Sequence appended_through(PartitionKey key) const;
    // The last record that this follower has been sent or has reported in this term, and at least the base.
    Sequence given_through(NodeId node, PartitionKey key) const;

  private:
    static constexpr Duration READ_RETRY = seconds(1);
    struct InFlight {
        Sequence last;
        std::size_t size_bytes;
    };
    // What one follower has of one log.
    struct Progress {
        Sequence sent;
        Sequence flushed;
        Sequence given_before;  // the highest `sent` before it was set back
        Sequence told_commit;
        std::uint64_t sequence_bytes = 0;  // on average, in what was sent last
        bool takes_nothing = false;        // damaged there: it neither gets nor counts for anything
        bool is_queued = false;
        bool owes_commit = false;
        // Not a deque, which allocates even when it is empty: there is one for each log.
        std::vector<InFlight> unconfirmed;

        void continue_after(Sequence last) {
            given_before = std::max(given_before, std::exchange(sent, last));
        }
    };
    struct LogState {
        Sequence counted_end;            // what the followers' lag already counts
        std::vector<Progress> progress;  // as followers_
    };
    struct Follower {
        NodeId node_id;
        bool is_installed = false;
        std::uint64_t install_count = 0;    // a sender that slept over a reconnect notices
        std::deque<PartitionKey> queue;     // logs that have something to send
        std::vector<PartitionKey> commits;  // logs whose commit_seq it has not heard
        std::size_t in_flight_bytes = 0;
        std::size_t paused_count = 0;  // logs of which it takes nothing
        bool needs_repair = false;
        std::uint64_t lag_records = 0;
        std::uint64_t confirmed_bytes = 0;
        std::uint64_t drained_count = 0;
        bool is_lag_told = false;
        MonoTime in_sync_since = NEVER;
        MonoTime may_send_at{};                          // it is behind, and others have the way
        MonoTime has_readers_until{};                    // it is told of each commit at once
        std::optional<peer::ReadIndexReply> read_reply;  // for the sender
        Event work;
    };
    struct Sample {
        MonoTime at;
        std::uint64_t appended_count;
        std::uint64_t in_sync_bytes;  // confirmed by the followers in sync, the most of one
    };

    // followers_ begins with so many voters, and goes on with the learners.
    std::size_t voting_count() const { return term_.followers.size(); }
    std::vector<FollowerStatus> statuses(std::size_t first, std::size_t end) const;
    // Of a node that is no follower: followers_.size().
    std::size_t index_of(NodeId node) const;
    // This node and what is installed.
    std::size_t installed_count() const;
    LogState& state_of(PartitionKey key);
    void count_appended(ReplicatedLog& log, LogState& state);
    static void set_paused(Follower& follower, Progress& progress, bool is_paused);
    static void drop_unconfirmed(Follower& follower, Progress& progress);
    void pause(Follower& follower, const LogState& state, Progress& progress);
    void confirm(std::size_t index, LogState& state, Sequence flushed);
    bool may_count(NodeId node, PartitionKey key, LogEnd end) const;
    bool can_take(const Follower& follower, PartitionKey key, Sequence from,
                  const RecordBytes& records) const;
    void report_foreign_end(NodeId node, PartitionKey key, Sequence last) const;
    LogEnd base_of(PartitionKey key) const;
    LogEnd sent_end(PartitionKey key, Sequence sent) const;
    void enqueue(std::size_t index, PartitionKey key, Progress& progress);
    void owe_commit(std::size_t index, PartitionKey key, Progress& progress);
    void update_commit(ReplicatedLog& log);
    void run_sender(Fiber& fiber, std::size_t index);
    bool may_send(const Follower& follower) const;
    bool is_held(const Follower& follower) const;
    std::uint64_t in_sync_bytes() const;
    void keep_to_rate(Follower& follower, std::size_t bytes);
    Result<void> send_some(Fiber& fiber, std::size_t index);
    void end_install(std::size_t index);
    void put_out_of_reach(std::size_t index, const Error& reason);
    Result<bool> gather(Fiber& fiber, std::size_t index, PartitionKey key, std::size_t bytes_max,
                        peer::OutAppend& append);
    bool send(std::size_t index, peer::OutAppend append);
    void retry_reads(MonoTime now);
    void tell_commits(std::size_t index);
    bool has_readers(const Follower& follower) const;
    void serve_readers(std::size_t index);
    void repeat_commits(std::size_t index, peer::OutAppend& append) const;
    bool lacks_many_bytes(const Follower& follower) const;
    void judge_lag(Follower& follower, MonoTime now);
    void tell_lag(Follower& follower);

    Env& env_;
    peer::PeerRoster* peers_;  // none in a cluster of one
    ReplicatedLogs& logs_;
    Term term_;
    std::function<void(NodeId)> on_out_of_reach_;
    bool in_office_ = false;
    std::map<PartitionKey, MonoTime> unread_;  // logs whose read failed, and when to try again
    std::vector<std::unique_ptr<Follower>> followers_;
    std::map<PartitionKey, LogState> states_;
    std::uint64_t appended_count_ = 0;  // in this term, over all logs
    std::deque<Sample> samples_;        // of the last SOFT_GAP_TIME, oldest first
    MonoTime last_commit_at_{};
    Group fibers_;
};

}  // namespace mortar
