#include "core/kafka/groups/modern_membership.h"

#include "core/kafka/protocol/topic_names.h"

namespace mortar::kafka {
namespace {

void write_names(Writer& out, const std::set<std::string>& names) {
    out.count(names.size());
    for (const std::string& name : names)
        out.string(name);
}

std::set<std::string> read_names(Reader& in) {
    std::set<std::string> names;
    for (std::int32_t left = in.i32(); left > 0 && !in.failed(); --left)
        names.emplace(in.string());
    return names;
}

void write_partition_key(Writer& out, PartitionKey key) {
    out.i32(static_cast<std::int32_t>(key.topic_id.value));
    out.i16(static_cast<std::int16_t>(key.partition.value));
}

PartitionKey read_partition_key(Reader& in) {
    return {TopicId(static_cast<std::uint32_t>(in.i32())),
            PartitionIndex(static_cast<std::uint16_t>(in.i16()))};
}

void read_modern_member(Reader& in, ModernMember& member) {
    member.read(in);
    member.rack = in.nullable_string();
    member.subscription = {read_names(in), {std::string(in.string()), read_names(in)}};
    member.assignor = static_cast<Assignor>(in.i8());
    member.member_epoch = in.i32();
    member.previous_epoch = in.i32();
    for (std::int32_t left = in.i32(); left > 0 && !in.failed(); --left) {
        const PartitionKey key = read_partition_key(in);
        member.grants[key] = {in.i32(), in.boolean()};
    }
    for (std::int32_t left = in.i32(); left > 0 && !in.failed(); --left)
        member.target.insert(read_partition_key(in));
}

}  // namespace

TopicNames Subscription::native_names() const {
    TopicNames topics;
    for (const auto* part : {&names, &pattern.matches}) {
        for (const std::string& name : *part) {
            if (std::optional<std::string> native = native_topic_name(name))
                topics.insert(std::move(*native));
        }
    }
    return topics;
}

bool ModernMember::is_revoking() const {
    return std::ranges::any_of(grants, [](const auto& each) { return each.second.is_revoked; });
}

PartitionSet ModernMember::owned() const {
    PartitionSet partitions;
    for (const auto& [key, grant] : grants)
        partitions.insert(partitions.end(), key);
    return partitions;
}

PartitionSet ModernMember::assigned() const {
    PartitionSet partitions;
    for (const auto& [key, grant] : grants) {
        if (!grant.is_revoked) partitions.insert(partitions.end(), key);
    }
    return partitions;
}

ByteVector ModernMember::encode() const {
    ByteVector bytes;
    Writer out(bytes);
    write(out);
    out.nullable_string(rack);
    write_names(out, subscription.names);
    out.string(subscription.pattern.text);
    write_names(out, subscription.pattern.matches);
    out.i8(static_cast<std::int8_t>(assignor));
    out.i32(member_epoch);
    out.i32(previous_epoch);
    out.count(grants.size());
    for (const auto& [key, grant] : grants) {
        write_partition_key(out, key);
        out.i32(grant.since_epoch);
        out.boolean(grant.is_revoked);
    }
    out.count(target.size());
    for (const PartitionKey key : target)
        write_partition_key(out, key);
    return bytes;
}

bool ModernMembership::is_exclusive() const {
    PartitionSet owned;
    PartitionSet targeted;
    std::set<std::string_view> instances;
    for (const auto& [member_id, member] : members) {
        if (member.instance_id && !instances.insert(*member.instance_id).second) return false;
        for (const auto& [key, grant] : member.grants) {
            if (!owned.insert(key).second) return false;
        }
        for (const PartitionKey key : member.target) {
            if (!targeted.insert(key).second) return false;
        }
    }
    return true;
}

MemberUpdate ModernMembership::changes_from(const MemberUpdate::Members& stored) const {
    MemberUpdate update{group_epoch, assignment_epoch};
    for (const auto& [member_id, bytes] : stored) {
        if (!members.contains(member_id)) update.members[member_id] = {};
    }
    for (const auto& [member_id, member] : members) {
        ByteVector bytes = member.encode();
        const auto known = stored.find(member_id);
        if (known == stored.end() || known->second != bytes)
            update.members[member_id] = std::move(bytes);
    }
    return update;
}

std::optional<ModernMembership> ModernMembership::decode(const MemberUpdate& stored) {
    ModernMembership membership{stored.group_epoch, stored.assignment_epoch};
    for (const auto& [member_id, bytes] : stored.members) {
        Reader in(bytes);
        read_modern_member(in, membership.members[member_id]);
        if (in.failed()) return std::nullopt;
    }
    // A salvaged log may lack an update.
    if (!membership.is_exclusive()) return std::nullopt;
    return membership;
}

}  // namespace mortar::kafka
