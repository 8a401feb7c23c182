// TransactionTable is what the offsets topic stores of transactional ids: a function of its records (docs/file-formats.md).
// Only an addition depends on an earlier record. Each of the others states all of its id.
#pragma once

#include <set>

#include "core/kafka/store/transaction.h"

namespace mortar::kafka {

// About the memory that they take, which is more than they take in a record.
std::size_t size_of(const Participants& participants);
std::size_t size_of(std::string_view id, const Transaction& transaction);

ByteVector addition_record(std::string_view id, std::uint64_t age_ms, const Participants& added);
ByteVector transaction_deleted_record(std::string_view id);

class TransactionTable {
  public:
    using Transactions = std::map<std::string, Transaction, std::less<>>;

    // A restored cluster has another digest, and so doubts what it finds.
    explicit TransactionTable(std::uint64_t cluster_digest = 0) : cluster_digest_(cluster_digest) {}
    // The indexes borrow the ids.
    TransactionTable(TransactionTable&&) = default;
    TransactionTable& operator=(TransactionTable&&) = default;

    ByteVector state_record(std::string_view id, const Transaction& transaction) const;
    // The same, and it gives the transaction's offsets to their groups.
    ByteVector commit_record(std::string_view id, const Transaction& transaction) const;

    // False if the record is invalid.
    bool apply(ByteSpan record, GroupTable& groups);
    // In place of a record that is lost.
    void doubt_all();
    // Needs no record, because any leader would find the same markers.
    void complete(std::string_view id);

    const Transactions& all() const { return transactions_; }
    const Transaction* find(std::string_view id) const;
    // By the current producer id, or that of a transaction that is ending.
    std::optional<std::string_view> id_of(std::int64_t producer_id) const;
    // The partitions in which a transaction that is not complete has an offset for the group.
    std::set<PartitionKey> unstable_offsets(std::string_view group) const;
    std::size_t size_bytes() const { return size_bytes_; }

  private:
    void put_state(ByteVector& record, const Transaction& transaction) const;
    std::optional<Transaction> take_state(ByteReader& reader) const;
    bool apply_addition(std::string_view id, ByteReader& reader);
    void link(const Transactions::value_type& entry);
    void unlink(const Transactions::value_type& entry);

    std::uint64_t cluster_digest_;
    Transactions transactions_;
    std::map<std::int64_t, std::string_view> by_producer_;
    std::set<std::pair<std::string_view, std::string_view>> by_group_;
    std::size_t size_bytes_ = 0;
};

}  // namespace mortar::kafka
