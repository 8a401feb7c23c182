// GroupTable is what the offsets topic stores of Kafka groups: a pure function of its records (docs/file-formats.md).
// Every record states absolute values, so applying one again, or restating a group's whole state, changes nothing.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/meta/catalog.h"
#include "core/meta/kafka_offset_records.h"

namespace mortar::kafka {

// Null once the topic is deleted, which ends its offsets.
const Topic* topic_of(const Offsets::value_type& offset, const Catalog& catalog);

struct GroupUsage {
    // For so long at least, leaders have seen no member and no commit. A record of offsets or members resets it.
    std::uint64_t idle_ms = 0;
    std::uint64_t token_id = 0;  // to which its memory is charged
    bool operator==(const GroupUsage&) const = default;
};

// The epochs of a modern group, and those of its members that have changed. One record holds it, so it applies atomically.
struct MemberUpdate {
    using Members =
        std::map<std::string, ByteVector>;  // see modern_membership.h; no bytes remove a member

    std::int32_t group_epoch = 0;
    std::int32_t assignment_epoch = 0;
    Members members = {};
    bool operator==(const MemberUpdate&) const = default;
};

struct StoredGroup {
    Offsets offsets;
    ByteVector membership;                    // see membership.h; empty if it never had members
    std::optional<MemberUpdate> modern = {};  // the sum of the updates, in place of `membership`
    GroupUsage usage = {};
    std::size_t size_bytes = 0;  // its part of the table's
    bool operator==(const StoredGroup&) const = default;
};

ByteVector offsets_record(std::string_view group, const Offsets& offsets);
ByteVector offsets_deleted_record(std::string_view group, std::span<const PartitionKey> keys);
ByteVector membership_record(std::string_view group, ByteSpan membership);
ByteVector member_update_record(std::string_view group, const MemberUpdate& update);
ByteVector usage_record(std::string_view group, GroupUsage usage);
ByteVector group_deleted_record(std::string_view group);

class GroupTable {
  public:
    using Groups = std::map<std::string, StoredGroup, std::less<>>;

    // False if the record is invalid; a part of it may have been applied.
    bool apply(ByteSpan record);
    const Groups& groups() const { return groups_; }
    const StoredGroup* find(std::string_view group) const;
    // About the memory that it takes.
    std::size_t size_bytes() const { return size_bytes_; }
    // The records that restate a group. It first forgets the offsets of topics that are gone.
    std::vector<ByteVector> restate(std::string_view group, const Catalog& catalog);
    void forget_deleted_topics(const Catalog& catalog);

  private:
    void forget_deleted_topics(StoredGroup& group, const Catalog& catalog);
    void set_membership(StoredGroup& group, ByteSpan membership);
    void update_members(StoredGroup& group, ByteReader& reader);
    void resize(StoredGroup& group, std::size_t removed_bytes, std::size_t added_bytes);
    void erase_offset(StoredGroup& group, PartitionKey key);
    void erase_group(Groups::iterator group);

    Groups groups_;
    std::size_t size_bytes_ = 0;
};

}  // namespace mortar::kafka
