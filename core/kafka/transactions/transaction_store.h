// TransactionStore holds the transactional ids for one term of a leader. It writes their changes to the offsets topic, charges their
// memory, measures their ages, and says when each needs attention.
// Shape:    table() includes records that are not committed yet; the tickets in Entry tell when they are. Everything but open needs
//           is_open, and its results are valid until the next suspension.
// Errors:   a refusal decides the ticket at once, and changes nothing.
// Suspends: open, wait_until_due.
#pragma once

#include "core/kafka/groups/coordinator.h"
#include "core/kafka/transactions/id_families.h"
#include "core/kafka/transactions/transaction_partitions.h"

namespace mortar::kafka {

// By size_of, of the participants of one transaction, so that they fit in a record.
inline constexpr std::size_t TRANSACTION_BYTES_MAX = 4u << 20;
// When memory is short, the ids of the largest family give way to new ones once they have been idle for so long.
inline constexpr Duration EVICTED_FAMILY_AGE_MIN = seconds(600);
// The same for any id, if no family is large.
inline constexpr Duration EVICTED_ID_AGE_MIN = seconds(3600);

struct TransactionOptions {
    Duration timeout_max = {};
    Duration id_expiration = {};  // zero keeps them
    std::size_t bytes_max = 0;    // of the ids of one named token; all may take twice that
    std::int16_t producer_epoch_max = PRODUCER_EPOCH_MAX;
    std::shared_ptr<MemoryAccount> memory = nullptr;
};

class TransactionStore {
  public:
    struct Entry {
        Stored stated = Stored::decided({});  // the last record that changed its state
        Stored joined = stated;               // that, or a later one that added a partition
        // Leaders add up the time that each has measured itself, so no wall clock is involved.
        MonoTime since;
        MonoTime measured_since;  // by this leader
        MonoTime due = NEVER;
        TransactionPartitions::Unmarked unmarked;
        bool is_completion_unsaved = false;
        bool awaits_offsets = false;     // the last request that added a group brought no offset
        bool has_refused_batch = false;  // in its current transaction
        Producer early_committer;  // the last that asked to commit before its transaction began
        // Of the newest connections over which its producer has sent offsets, and other requests.
        MonoTime offsets_connected_at;
        MonoTime connected_at;
        GroupMemory::Charge charge;
        std::optional<IdFamilies::Family> family;
    };

    TransactionStore(Env& env, Coordinator& groups, TransactionPartitions& partitions,
                     const TransactionOptions& options)
        : env_(env), groups_(groups), partitions_(partitions), options_(options) {}

    Code open(Fiber& fiber, CoordinatorLog::Use use);
    bool is_open() const { return groups_.is_loaded() && load_count_ == log_.load_count(); }
    std::uint64_t load_count() const { return load_count_; }
    const TransactionTable& table() const { return log_.transactions(); }

    // These take an id that is in the table.
    const Transaction& at(std::string_view id) const { return table().all().find(id)->second; }
    Entry& entry(std::string_view id) { return entries_.find(id)->second; }
    const Entry& entry(std::string_view id) const { return entries_.find(id)->second; }
    Duration age_of(std::string_view id) const;
    // When it times out or expires.
    MonoTime deadline_of(std::string_view id) const;
    bool has_room(std::string_view id, const Participants& added) const;
    // Begins a transaction if none is ongoing.
    Stored add(std::string_view id, Participants added);
    void save_age(std::string_view id);
    // If its decision is committed, writes its markers, and completes it once they are readable.
    void advance(std::string_view id);
    // Whether the producer has one of the log's unmarked commits open there. If so, it appends the marker.
    bool mark_if_committed(PartitionKey key, Producer producer);
    bool try_to_erase(std::string_view id);
    void schedule(std::string_view id);

    bool try_to_make_room(std::string_view new_id, std::uint64_t token_id);
    // Stores an init or a decision.
    Stored replace(std::string_view id, Transaction next);

    std::optional<std::string> find_due() const;
    // Or until the log is loaded again. CANCELLED, TIMED_OUT.
    Result<void> wait_until_due(Fiber& fiber, MonoTime deadline);

  private:
    using Entries = std::map<std::string, Entry, std::less<>>;

    // False if there are more ids, so that the caller can let other fibers run first.
    bool adopt_table();
    void on_new_state(std::string_view id, const Stored& stored);
    Stored append(std::string_view id, ByteSpan record);
    void recharge(std::string_view id);
    void set_due(Entries::iterator place, MonoTime due);
    void forget(Entries::iterator place);
    // token_id: whose ids may go, or nothing for anyone's.
    void evict(std::optional<std::uint64_t> token_id);
    bool is_large(const IdFamilies::Family& family) const;

    Env& env_;
    Coordinator& groups_;
    CoordinatorLog& log_ = groups_.log();
    TransactionPartitions& partitions_;
    TransactionOptions options_;
    Entries entries_;
    std::uint64_t load_count_ = 0;
    // The load that is being adopted, and the first of its ids that is left.
    std::pair<std::uint64_t, std::string> next_adopted_;
    GroupMemory memory_{options_.bytes_max, {options_.memory, MemoryUse::TRANSACTIONAL_IDS}};
    IdFamilies families_;
    std::set<std::pair<MonoTime, std::string_view>> agenda_;
    Event agenda_changed_;
    MonoTime awaited_;  // by wait_until_due
    MonoTime next_eviction_at_;
    MonoTime quiet_until_;  // about evictions
};

}  // namespace mortar::kafka
