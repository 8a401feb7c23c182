// The model of one partition of a work queue during one term: where each message stands, who holds it, and when it is due.
#pragma once

#include <deque>
#include <memory>

#include "sim/model/history.h"
#include "sim/model/queue_context.h"

namespace mortar::sim::model {

// A member of a native group, or a share session in one partition.
struct LeaseHolder {
    std::string name;
    std::uint64_t held_count = 0;
    std::optional<Time> renewed_at;
    bool is_unheard = false;  // the model no longer sees the responses to it
    // Of an exclusive group. Its leases may end early once it has ended, or in the partitions that it was told to give up.
    bool has_ended = false;
    std::set<std::uint64_t> revoked;
};

struct QueueGroup {
    std::uint64_t id = 0;
    std::string name;
    std::uint64_t topic = 0;
    QueuePolicy policy;
    // Of this term. A lease that is in progress when the setting changes may have either length.
    Time shortest_lease = FOREVER;
    Time longest_lease = 0;
};

class QueuePartition {
  public:
    QueuePartition(QueueContext& context, const QueueGroup& group, std::uint64_t index,
                   QueuePast& past, const Progress& restored);
    Place place(std::uint64_t sequence = 0) const;

    // Of a shared partition, by their numbers in the broker.
    using Holders = std::map<std::uint64_t, std::shared_ptr<LeaseHolder>>;
    const Holders& holders() const { return holders_; }
    void add_holder(std::uint64_t number, std::shared_ptr<LeaseHolder> holder);
    void on_leaving(std::uint64_t number, bool is_clean);

    // A share queue has no delivery ids. Returns whether it is the message's last attempt.
    bool on_leased(std::uint64_t sequence, const std::shared_ptr<LeaseHolder>& holder,
                   std::uint64_t delivery_id, std::uint64_t attempt);
    // assumed_unix_ms: its due time if the host knows none.
    void on_deferred(std::uint64_t sequence, std::uint64_t due_unix_ms,
                     std::uint64_t assumed_unix_ms);
    void on_deliveries_ended(const std::vector<std::uint64_t>& failed,
                             const std::vector<std::uint64_t>& returned);

    // An ACK or NACK that the broker may carry out before the next one.
    void on_settle(const Settle& request) { requested_ = request; }
    // It returns its message without a failure, and so without an entry in the ledger.
    bool is_release(const Settle& request) const {
        return request.is_release && group_.policy.sharing == Sharing::NATIVE;
    }
    void on_progress(const Settle& request);
    void on_share_answer(std::uint64_t sequence, std::uint64_t holder, bool is_renewal);
    // The request must not get UNKNOWN_DELIVERY.
    bool is_known_delivery(const Settle& request) const;
    bool is_being_acknowledged(std::uint64_t sequence) const;
    // True if the last request has caused it.
    bool on_appended(const LedgerEntry& entry);
    void on_committed(const LedgerEntry& entry);

    // The lowest message that a worker could get now.
    std::optional<std::uint64_t> deliverable() const;
    bool is_deliverable(std::uint64_t sequence) const;
    // Only the object store has this message, or a lower one that the broker may have to hand out first.
    bool is_behind_store(std::uint64_t sequence) const;
    std::uint64_t last_touched() const { return next_first_ - 1; }
    // With all sequences before the group's start.
    std::uint64_t settled_count() const { return next_first_ - 1 - messages_.size(); }
    void check_timers();
    // Call it with check_timers. is_awaited: a worker has room, and waits for this partition.
    void check_cold_wait(bool is_awaited);
    void check_status(const Status& reported) const;

  private:
    enum class State : std::uint8_t {
        READY,
        LEASED,
        ANSWERED,  // by a share worker; its entry follows at once
        BLAMED,    // its entry follows at once
        RECALLED,  // from a share worker, by retention; its entry follows at once
        FAILING,
        BACKOFF,
        DELAYED,
        DYING,
        SETTLING
    };
    struct Message {
        State state = State::READY;
        std::uint64_t failures = 0;
        std::uint64_t deliveries = 0;
        Time since = 0;  // its delivery, renewal or failure
        std::shared_ptr<LeaseHolder> holder = nullptr;
        std::uint64_t delivery_id = 0;
        bool is_in_handler = false;
        bool is_acknowledged = false;
        std::uint64_t released_unix_ms = 0;  // DELAYED: when the broker is to release it
        std::uint64_t due_unix_ms = 0;       // as in QueuePast
    };
    struct Leaving {
        std::shared_ptr<LeaseHolder> holder;
        bool is_clean = false;
    };
    // The least that wall_offset_ may have been between two looks.
    struct PastOffset {
        Time offset = 0;
        Time until = 0;
    };
    // The time for which workers have waited for a store that works. It adds up, because one request may wait only briefly.
    struct ColdWait {
        std::uint64_t sequence = 0;
        Time total = 0;
        Time for_cache = 0;                // the part of it with a contended cache
        std::optional<Time> seen_at = {};  // if a worker was waiting at the last check
    };

    static const char* name_of(State state);
    void check_restored(const Progress& restored);
    bool is_newest_leader() const { return past_.leader_epoch == context_.leader_epoch(); }
    Message* find(std::uint64_t sequence);
    // Null after a violation.
    Message* take_available(std::uint64_t sequence);
    void set_state(std::uint64_t sequence, Message& message, State state);
    void look_at_wall_clock();
    Time least_recent_offset();
    void check_due(std::uint64_t sequence, const Message& message);
    Time lease_start(const Message& message) const;
    void end_delivery(std::uint64_t sequence, bool has_failed);
    void check_sent(ShareAnswer answer, std::uint64_t sequence, const char* effect);
    void check_blame(std::uint64_t sequence, const Message& message);
    bool on_failure(const LedgerEntry& entry, Message& message);
    void check_failure(const LedgerEntry& entry, const Message& message, Settle::Kind cause);
    void on_passed_over(const LedgerEntry& entry);
    void note_settled(std::uint64_t first, std::uint64_t count);

    QueueContext& context_;
    const QueueGroup& group_;
    std::uint64_t index_;
    QueuePast& past_;
    std::uint64_t next_first_;
    std::uint64_t acknowledged_count_;
    std::map<std::uint64_t, Message> messages_;  // touched and not settled
    std::set<std::uint64_t> ready_;
    Holders holders_;
    std::optional<Leaving> leaving_;
    std::optional<Settle> requested_;
    std::uint64_t last_delivery_id_ = 0;
    // By holder: deliveries up to here waited behind one that was blamed.
    std::map<std::string, std::uint64_t> excused_through_;
    Time wall_offset_ = 0;  // of the wall clock from the monotonic one; steps and drift change it
    Time looked_at_;
    std::optional<Time> stepped_at_;
    std::deque<PastOffset> past_offsets_;  // ascending in both fields
    ColdWait cold_wait_;
};

}  // namespace mortar::sim::model
