#include "core/base/cluster_membership.h"

#include <algorithm>
#include <functional>
#include <set>

#include "core/base/assert.h"

namespace mortar {
namespace {

constexpr std::uint8_t MEMBER_VOTES = 1;
constexpr std::uint8_t MEMBER_LEAVES = 2;

std::vector<NodeId> ids_of_members(const ClusterMembership& membership, bool are_voters) {
    std::vector<NodeId> ids;
    for (const ClusterMember& member : membership.members) {
        if (member.is_voter == are_voters) ids.push_back(member.node_id);
    }
    std::ranges::sort(ids);
    return ids;
}

void write_member_text(ByteWriter& writer, const std::string& text) {
    MORTAR_ASSERT(text.size() <= UINT16_MAX);
    writer.u16(static_cast<std::uint16_t>(text.size()));
    writer.bytes(as_byte_span(text));
}

std::string read_member_text(ByteReader& reader) {
    return std::string(as_string_view(reader.bytes(reader.u16())));
}

bool is_member_address(const std::string& text) {
    return !text.empty() && text.size() <= MEMBER_ADDRESS_BYTES_MAX &&
           std::ranges::all_of(text, [](char each) { return each > ' ' && each <= '~'; });
}

void write_node_ids(ByteWriter& writer, const std::vector<NodeId>& ids) {
    writer.u16(static_cast<std::uint16_t>(ids.size()));
    for (const NodeId id : ids)
        writer.id(id);
}

std::vector<NodeId> read_node_ids(ByteReader& reader) {
    std::vector<NodeId> ids;
    for (std::size_t left = reader.u16(); left > 0 && !reader.failed(); --left)
        ids.push_back(reader.id<NodeId>());
    return ids;
}

bool is_valid_membership(const ClusterMembership& membership) {
    const std::vector<NodeId>& removed = membership.removed;
    if (removed.size() > REMOVED_COUNT_MAX ||
        std::ranges::adjacent_find(removed, std::greater_equal<>()) != removed.end())
        return false;
    std::set<NodeId> ids;
    std::set<std::uint8_t> slots;
    for (const ClusterMember& member : membership.members) {
        if (!ids.insert(member.node_id).second || !slots.insert(member.slot).second ||
            member.slot >= MEMBER_COUNT_MAX || membership.was_removed(member.node_id) ||
            !is_member_address(member.addr))
            return false;
    }
    return !membership.voters().empty();
}

}  // namespace

const ClusterMember* ClusterMembership::find(NodeId node_id) const {
    const auto found = std::ranges::find(members, node_id, &ClusterMember::node_id);
    return found == members.end() ? nullptr : &*found;
}

bool ClusterMembership::was_removed(NodeId node_id) const {
    return std::ranges::binary_search(removed, node_id);
}

std::vector<NodeId> ClusterMembership::voters() const {
    return ids_of_members(*this, true);
}

std::vector<NodeId> ClusterMembership::learners() const {
    return ids_of_members(*this, false);
}

bool ClusterMembership::is_changing() const {
    return std::ranges::any_of(
        members, [](const ClusterMember& member) { return !member.is_voter || member.is_leaving; });
}

void ClusterMembership::remove(NodeId node_id) {
    MORTAR_ASSERT(find(node_id) != nullptr);
    std::erase_if(members,
                  [node_id](const ClusterMember& member) { return member.node_id == node_id; });
    removed.insert(std::ranges::upper_bound(removed, node_id), node_id);
}

bool MembershipChange::is_part_of(const ClusterMembership& membership) const {
    if (cancels) return !membership.is_changing();
    const auto has_joined = [&membership](const Added& node) {
        const ClusterMember* member = membership.find(node.node_id);
        return member != nullptr && !member->is_leaving && member->addr == node.addr;
    };
    const auto is_going = [&membership](NodeId node_id) {
        const ClusterMember* member = membership.find(node_id);
        return member == nullptr ? membership.was_removed(node_id) : member->is_leaving;
    };
    return std::ranges::all_of(added, has_joined) && std::ranges::all_of(removed, is_going);
}

void write_membership(ByteWriter& writer, const ClusterMembership& membership) {
    MORTAR_ASSERT(is_valid_membership(membership));
    writer.u32(membership.version);
    writer.u8(static_cast<std::uint8_t>(membership.members.size()));
    for (const ClusterMember& member : membership.members) {
        writer.id(member.node_id);
        writer.u8(member.slot);
        writer.u8(static_cast<std::uint8_t>((member.is_voter ? MEMBER_VOTES : 0) |
                                            (member.is_leaving ? MEMBER_LEAVES : 0)));
        write_member_text(writer, member.addr);
    }
    write_node_ids(writer, membership.removed);
}

std::optional<ClusterMembership> read_membership(ByteReader& reader) {
    ClusterMembership membership{reader.u32()};
    for (std::size_t left = reader.u8(); left > 0 && !reader.failed(); --left) {
        ClusterMember& member = membership.members.emplace_back();
        member.node_id = reader.id<NodeId>();
        member.slot = reader.u8();
        const std::uint8_t flags = reader.u8();
        if (flags > (MEMBER_VOTES | MEMBER_LEAVES)) return std::nullopt;
        member.is_voter = (flags & MEMBER_VOTES) != 0;
        member.is_leaving = (flags & MEMBER_LEAVES) != 0;
        member.addr = read_member_text(reader);
    }
    membership.removed = read_node_ids(reader);
    if (reader.failed() || !is_valid_membership(membership)) return std::nullopt;
    return membership;
}

void write_membership_change(ByteWriter& writer, const MembershipChange& change) {
    MORTAR_ASSERT(std::max(change.added.size(), change.removed.size()) <= MEMBER_COUNT_MAX);
    writer.u8(change.cancels ? 1 : 0);
    writer.u8(static_cast<std::uint8_t>(change.added.size()));
    for (const MembershipChange::Added& node : change.added) {
        writer.id(node.node_id);
        write_member_text(writer, node.addr);
    }
    write_node_ids(writer, change.removed);
}

std::optional<MembershipChange> read_membership_change(ByteReader& reader) {
    MembershipChange change;
    const std::uint8_t cancels = reader.u8();
    change.cancels = cancels == 1;
    for (std::size_t left = reader.u8(); left > 0 && !reader.failed(); --left) {
        MembershipChange::Added& node = change.added.emplace_back();
        node.node_id = reader.id<NodeId>();
        node.addr = read_member_text(reader);
        if (!is_member_address(node.addr)) return std::nullopt;
    }
    change.removed = read_node_ids(reader);
    const std::size_t longest = std::max(change.added.size(), change.removed.size());
    if (reader.failed() || cancels > 1 || longest > (change.cancels ? 0 : MEMBER_COUNT_MAX))
        return std::nullopt;
    return change;
}

void write_membership_report(ByteWriter& writer, const MembershipReport& report) {
    MORTAR_ASSERT(report.progress.size() == report.membership.members.size());
    write_membership(writer, report.membership);
    for (const MembershipReport::Progress& each : report.progress) {
        write_member_text(writer, each.problem);
        writer.u64(each.missing_bytes);
    }
    writer.id(report.leader);
    write_member_text(writer, report.waiting_for);
}

std::optional<MembershipReport> read_membership_report(ByteReader& reader) {
    std::optional<ClusterMembership> membership = read_membership(reader);
    if (!membership) return std::nullopt;
    MembershipReport report{std::move(*membership)};
    report.progress.resize(report.membership.members.size());
    for (MembershipReport::Progress& each : report.progress) {
        each.problem = read_member_text(reader);
        each.missing_bytes = reader.u64();
    }
    report.leader = reader.id<NodeId>();
    report.waiting_for = read_member_text(reader);
    if (reader.failed()) return std::nullopt;
    return report;
}

}  // namespace mortar
