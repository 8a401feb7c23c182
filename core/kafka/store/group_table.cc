#include "core/kafka/store/group_table.h"

#include <algorithm>
#include <utility>

#include "core/kafka/store/group_costs.h"
#include "core/meta/kafka_offset_records.h"

namespace mortar::kafka {
namespace {

// With the longest metadata, a record of so many is about 1 MiB.
constexpr std::size_t RESTATED_OFFSET_COUNT = 256;

std::size_t stored_member_bytes(std::string_view member_id, ByteSpan member) {
    constexpr std::size_t STORED_MEMBER_MEMORY_BYTES = 128;
    return member.empty() ? 0 : STORED_MEMBER_MEMORY_BYTES + member_id.size() + member.size();
}

}  // namespace

const Topic* topic_of(const Offsets::value_type& offset, const Catalog& catalog) {
    const Topic* topic = catalog.find_topic(offset.first.topic_id);
    return topic != nullptr && topic->created_by == offset.second.topic_created_by ? topic
                                                                                   : nullptr;
}

ByteVector offsets_record(std::string_view group, const Offsets& offsets) {
    ByteVector record = start_record(GroupRecord::OFFSETS, group);
    ByteWriter writer(record);
    put_offsets(writer, offsets);
    return record;
}

ByteVector offsets_deleted_record(std::string_view group, std::span<const PartitionKey> keys) {
    ByteVector record = start_record(GroupRecord::OFFSETS_DELETED, group);
    ByteWriter writer(record);
    for (const PartitionKey key : keys) {
        writer.id(key.topic_id);
        writer.id(key.partition);
    }
    return record;
}

ByteVector membership_record(std::string_view group, ByteSpan membership) {
    ByteVector record = start_record(GroupRecord::MEMBERSHIP, group);
    ByteWriter(record).bytes(membership);
    return record;
}

ByteVector member_update_record(std::string_view group, const MemberUpdate& update) {
    ByteVector record = start_record(GroupRecord::MEMBER_UPDATE, group);
    ByteWriter writer(record);
    writer.u32(static_cast<std::uint32_t>(update.group_epoch));
    writer.u32(static_cast<std::uint32_t>(update.assignment_epoch));
    for (const auto& [member_id, member] : update.members) {
        put_text(writer, member_id);
        writer.u32(static_cast<std::uint32_t>(member.size()));
        writer.bytes(member);
    }
    return record;
}

ByteVector usage_record(std::string_view group, GroupUsage usage) {
    ByteVector record = start_record(GroupRecord::USAGE, group);
    ByteWriter writer(record);
    writer.u64(usage.idle_ms);
    writer.u64(usage.token_id);
    return record;
}

ByteVector group_deleted_record(std::string_view group) {
    return start_record(GroupRecord::GROUP_DELETED, group);
}

const StoredGroup* GroupTable::find(std::string_view group) const {
    const auto found = groups_.find(group);
    return found == groups_.end() ? nullptr : &found->second;
}

bool GroupTable::apply(ByteSpan record) {
    ByteReader reader(record);
    const std::optional<GroupRecordHead> head = read_group_record_head(reader);
    if (!head) return false;
    const auto [type, name] = *head;
    const auto [at, is_new] = groups_.try_emplace(std::string(name));
    StoredGroup& group = at->second;
    if (is_new) resize(group, 0, stored_group_bytes(name.size()));
    if (type == GroupRecord::OFFSETS || type == GroupRecord::MEMBERSHIP) group.usage.idle_ms = 0;
    switch (type) {
        case GroupRecord::OFFSETS:
            while (reader.remaining() > 0) {
                const PartitionKey key = take_key(reader);
                const auto known = group.offsets.find(key);
                const std::int64_t lowest =
                    known == group.offsets.end() ? -1 : known->second.lowest_offset;
                erase_offset(group, key);
                const CommittedOffset& committed = group.offsets[key] = take_offset(reader, lowest);
                resize(group, 0, OFFSET_MEMORY_BYTES + committed.metadata.size());
            }
            return reader.finished();
        case GroupRecord::OFFSETS_DELETED:
            while (reader.remaining() > 0)
                erase_offset(group, take_key(reader));
            return reader.finished();
        case GroupRecord::MEMBERSHIP:
            set_membership(group, reader.rest());
            return true;
        case GroupRecord::MEMBER_UPDATE:
            update_members(group, reader);
            return reader.finished();
        case GroupRecord::USAGE:
            group.usage = {reader.u64(), reader.u64()};
            return reader.finished();
        case GroupRecord::GROUP_DELETED:
            erase_group(at);
            return reader.finished();
        default:
            return false;
    }
}

void GroupTable::set_membership(StoredGroup& group, ByteSpan membership) {
    resize(group, group.membership.size(), membership.size());
    group.membership = ByteVector(membership.begin(), membership.end());
    if (!group.modern) return;
    for (const auto& [member_id, member] : group.modern->members)
        resize(group, stored_member_bytes(member_id, member), 0);
    group.modern.reset();
}

void GroupTable::update_members(StoredGroup& group, ByteReader& reader) {
    group.usage.idle_ms = 0;
    if (!group.modern) set_membership(group, {});
    MemberUpdate& sum = group.modern ? *group.modern : group.modern.emplace();
    sum.group_epoch = static_cast<std::int32_t>(reader.u32());
    sum.assignment_epoch = static_cast<std::int32_t>(reader.u32());
    while (reader.remaining() > 0) {
        const std::string member_id(take_text(reader));
        const ByteSpan bytes = reader.bytes(reader.u32());
        ByteVector& member = sum.members[member_id];
        resize(group, stored_member_bytes(member_id, member),
               stored_member_bytes(member_id, bytes));
        member = ByteVector(bytes.begin(), bytes.end());
        if (member.empty()) sum.members.erase(member_id);
    }
}

std::vector<ByteVector> GroupTable::restate(std::string_view name, const Catalog& catalog) {
    StoredGroup& group = groups_.find(name)->second;
    forget_deleted_topics(group, catalog);
    std::vector<ByteVector> records{group.modern ? member_update_record(name, *group.modern)
                                                 : membership_record(name, group.membership)};
    Offsets piece;
    for (const auto& offset : group.offsets) {
        piece.insert(offset);
        if (piece.size() == RESTATED_OFFSET_COUNT)
            records.push_back(offsets_record(name, std::exchange(piece, {})));
    }
    if (!piece.empty()) records.push_back(offsets_record(name, piece));
    if (group.usage != GroupUsage()) records.push_back(usage_record(name, group.usage));
    return records;
}

void GroupTable::forget_deleted_topics(const Catalog& catalog) {
    for (auto& [name, group] : groups_)
        forget_deleted_topics(group, catalog);
}

void GroupTable::forget_deleted_topics(StoredGroup& group, const Catalog& catalog) {
    for (auto at = group.offsets.begin(); at != group.offsets.end();) {
        const auto current = at++;
        if (topic_of(*current, catalog) == nullptr) erase_offset(group, current->first);
    }
}

void GroupTable::resize(StoredGroup& group, std::size_t removed_bytes, std::size_t added_bytes) {
    MORTAR_ASSERT(removed_bytes <= group.size_bytes);
    group.size_bytes = group.size_bytes - removed_bytes + added_bytes;
    size_bytes_ = size_bytes_ - removed_bytes + added_bytes;
}

void GroupTable::erase_offset(StoredGroup& group, PartitionKey key) {
    const auto found = group.offsets.find(key);
    if (found == group.offsets.end()) return;
    resize(group, OFFSET_MEMORY_BYTES + found->second.metadata.size(), 0);
    group.offsets.erase(found);
}

void GroupTable::erase_group(Groups::iterator group) {
    size_bytes_ -= group->second.size_bytes;
    groups_.erase(group);
}

}  // namespace mortar::kafka
