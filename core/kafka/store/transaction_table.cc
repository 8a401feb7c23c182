#include "core/kafka/store/transaction_table.h"

#include "core/meta/kafka_offset_records.h"

namespace mortar::kafka {
namespace {

constexpr std::size_t TRANSACTION_MEMORY_BYTES = 768;
constexpr std::size_t PARTICIPANT_MEMORY_BYTES = 128;

void put_participants(ByteVector& record, std::uint64_t age_ms, const Participants& participants) {
    ByteWriter writer(record);
    put_partitions(writer, age_ms, participants.partitions);
    writer.u32(static_cast<std::uint32_t>(participants.groups.size()));
    for (const auto& [group, offsets] : participants.groups) {
        put_text(writer, group);
        const std::size_t count_at = writer.size();
        writer.u32(0);
        const std::uint32_t count = put_offsets(writer, offsets);
        store_be(&record[count_at], count);
    }
}

void take_participants(ByteReader& reader, Transaction& transaction) {
    const TransactionPartitionFields fields = take_partitions(reader);
    transaction.age_ms = fields.age_ms;
    for (const auto& [key, last] : fields.partitions)
        transaction.participants.partitions[key] = last;
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left) {
        Offsets& offsets = transaction.participants.groups[std::string(take_text(reader))];
        for (std::uint32_t count = reader.u32(); count > 0 && !reader.failed(); --count) {
            CommittedOffset& committed = offsets[take_key(reader)];
            committed = take_offset(reader, committed.lowest_offset);
        }
    }
}

}  // namespace

std::size_t size_of(const Participants& participants) {
    std::size_t bytes = participants.partitions.size() * PARTICIPANT_MEMORY_BYTES;
    for (const auto& [group, offsets] : participants.groups) {
        bytes += 2 * PARTICIPANT_MEMORY_BYTES + group.size();
        for (const auto& [key, committed] : offsets)
            bytes += PARTICIPANT_MEMORY_BYTES + committed.metadata.size();
    }
    return bytes;
}

std::size_t size_of(std::string_view id, const Transaction& transaction) {
    return TRANSACTION_MEMORY_BYTES + 2 * id.size() + size_of(transaction.participants);
}

ByteVector addition_record(std::string_view id, std::uint64_t age_ms, const Participants& added) {
    ByteVector record = start_record(GroupRecord::TRANSACTION_ADDITION, id);
    put_participants(record, age_ms, added);
    return record;
}

ByteVector transaction_deleted_record(std::string_view id) {
    return start_record(GroupRecord::TRANSACTION_DELETED, id);
}

ByteVector TransactionTable::state_record(std::string_view id,
                                          const Transaction& transaction) const {
    ByteVector record = start_record(GroupRecord::TRANSACTION, id);
    put_state(record, transaction);
    return record;
}

ByteVector TransactionTable::commit_record(std::string_view id,
                                           const Transaction& transaction) const {
    MORTAR_ASSERT(transaction.state == Transaction::State::COMMITTING);
    ByteVector record = start_record(GroupRecord::TRANSACTION_COMMIT, id);
    put_state(record, transaction);
    return record;
}

void TransactionTable::put_state(ByteVector& record, const Transaction& transaction) const {
    ByteWriter writer(record);
    put_transaction(writer, {transaction.producer.id, transaction.producer.producer_epoch,
                             transaction.previous.id, transaction.previous.producer_epoch,
                             static_cast<std::uint8_t>(transaction.state),
                             static_cast<std::uint8_t>(transaction.bump), transaction.timeout_ms,
                             transaction.started_unix_ms, transaction.token_id,
                             transaction.is_in_doubt ? ~cluster_digest_ : cluster_digest_});
    put_participants(record, transaction.age_ms, transaction.participants);
}

std::optional<Transaction> TransactionTable::take_state(ByteReader& reader) const {
    Transaction transaction;
    const TransactionFields fields = take_transaction(reader);
    transaction.producer = {fields.producer_id, fields.producer_epoch};
    transaction.previous = {fields.previous_id, fields.previous_epoch};
    transaction.state = Transaction::State{fields.state};
    transaction.bump = Transaction::Bump{fields.bump};
    transaction.timeout_ms = fields.timeout_ms;
    transaction.started_unix_ms = fields.started_unix_ms;
    transaction.token_id = fields.token_id;
    transaction.is_in_doubt = fields.cluster_digest != cluster_digest_;
    take_participants(reader, transaction);
    if (!reader.finished() || transaction.state > Transaction::State::ABORTED ||
        transaction.bump > Transaction::Bump::REPLACED)
        return std::nullopt;
    return transaction;
}

bool TransactionTable::apply(ByteSpan record, GroupTable& groups) {
    ByteReader reader(record);
    const std::optional<GroupRecordHead> head = read_group_record_head(reader);
    if (!head || head->type > GroupRecord::TRANSACTION_DELETED) return false;
    const auto [type, id] = *head;
    if (type == GroupRecord::TRANSACTION_ADDITION) return apply_addition(id, reader);
    auto entry = transactions_.find(id);
    if (type == GroupRecord::TRANSACTION_DELETED) {
        if (entry != transactions_.end()) {
            unlink(*entry);
            transactions_.erase(entry);
        }
        return reader.finished();
    }
    std::optional<Transaction> next = take_state(reader);
    if (!next) return false;
    for (const auto& [group, offsets] : next->participants.groups) {
        if (type == GroupRecord::TRANSACTION_COMMIT && !offsets.empty())
            groups.apply(offsets_record(group, offsets));
    }
    if (entry == transactions_.end()) {
        entry = transactions_.emplace(id, std::move(*next)).first;
    } else {
        unlink(*entry);
        entry->second = std::move(*next);
    }
    link(*entry);
    return true;
}

bool TransactionTable::apply_addition(std::string_view id, ByteReader& reader) {
    const auto entry = transactions_.find(id);
    // Its beginning is trimmed, and a later record restates it.
    if (entry == transactions_.end() || entry->second.state != Transaction::State::ONGOING)
        return true;
    unlink(*entry);
    take_participants(reader, entry->second);
    link(*entry);
    return reader.finished();
}

void TransactionTable::doubt_all() {
    for (auto& [id, transaction] : transactions_)
        transaction.is_in_doubt = true;
}

void TransactionTable::complete(std::string_view id) {
    Transactions::value_type& entry = *transactions_.find(id);
    unlink(entry);
    entry.second.complete();
    link(entry);
}

const Transaction* TransactionTable::find(std::string_view id) const {
    const auto found = transactions_.find(id);
    return found == transactions_.end() ? nullptr : &found->second;
}

std::optional<std::string_view> TransactionTable::id_of(std::int64_t producer_id) const {
    const auto found = by_producer_.find(producer_id);
    return found == by_producer_.end() ? std::nullopt : std::optional(found->second);
}

std::set<PartitionKey> TransactionTable::unstable_offsets(std::string_view group) const {
    std::set<PartitionKey> keys;
    for (auto at = by_group_.lower_bound({group, {}}); at != by_group_.end() && at->first == group;
         ++at) {
        const Transaction& transaction = transactions_.find(at->second)->second;
        for (const auto& [key, committed] : transaction.participants.groups.find(group)->second)
            keys.insert(key);
    }
    return keys;
}

void TransactionTable::link(const Transactions::value_type& entry) {
    const auto& [id, transaction] = entry;
    size_bytes_ += size_of(id, transaction);
    by_producer_[transaction.producer.id] = id;
    if (transaction.is_ending()) by_producer_[transaction.previous.id] = id;
    for (const auto& [group, offsets] : transaction.participants.groups)
        by_group_.emplace(group, id);
}

void TransactionTable::unlink(const Transactions::value_type& entry) {
    const auto& [id, transaction] = entry;
    size_bytes_ -= size_of(id, transaction);
    by_producer_.erase(transaction.producer.id);
    if (transaction.is_ending()) by_producer_.erase(transaction.previous.id);
    for (const auto& [group, offsets] : transaction.participants.groups)
        by_group_.erase({group, id});
}

}  // namespace mortar::kafka
