#include "sim/checkers/member_report_checker.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/base/broker_node.h"

namespace mortar::sim {

bool MemberReportChecker::Members::is_changing() const {
    return std::ranges::any_of(nodes, [](const auto& node) { return node.second != Role::VOTER; });
}

void MemberReportChecker::Members::remove(NodeId node) {
    std::erase_if(nodes, [node](const auto& each) { return each.first == node; });
    removed.insert(node);
}

std::string MemberReportChecker::Members::describe() const {
    constexpr const char* NAMES[] = {"voter", "learner", "leaving"};
    std::string text;
    for (const auto& [node, role] : nodes)
        text += fmt::format("{} {}, ", NAMES[static_cast<std::size_t>(role)], node.value);
    text += removed.empty() ? "none removed" : "removed";
    for (const NodeId node : removed)
        text += fmt::format(" {}", node.value);
    return text;
}

MemberReportChecker::MemberReportChecker(Violations& violations, const WorldView& world,
                                         std::size_t founder_count)
    : Checker(MEMBER_REPORT_CHECKER, violations), world_(world) {
    for (std::size_t id = 1; id <= founder_count; ++id)
        members_.nodes.emplace_back(NodeId(static_cast<std::uint16_t>(id)), Role::VOTER);
}

void MemberReportChecker::on_accepted(const MembershipChange& change, std::uint32_t version) {
    asked_.push_back({change, version});
}

void MemberReportChecker::on_outcome_unknown(const MembershipChange& change) {
    asked_.push_back({change, std::nullopt});
}

void MemberReportChecker::on_forced(NodeId survivor) {
    for (const auto& [node, role] : auto(members_.nodes)) {
        if (node != survivor) members_.remove(node);
    }
    ++version_;
    is_version_unknown_ = true;
}

MemberReportChecker::Members MemberReportChecker::members_of(const ClusterMembership& membership) {
    Members members{{}, {membership.removed.begin(), membership.removed.end()}};
    for (const ClusterMember& member : membership.members) {
        const Role role = !member.is_voter    ? Role::LEARNER
                          : member.is_leaving ? Role::LEAVING
                                              : Role::VOTER;
        members.nodes.emplace_back(member.node_id, role);
    }
    return members;
}

std::optional<MemberReportChecker::Members> MemberReportChecker::begin(
    Members members, const MembershipChange& change) {
    if (members.is_changing() != change.cancels) return std::nullopt;
    if (change.cancels) {
        for (const auto& [node, role] : auto(members.nodes)) {
            if (role == Role::LEARNER) members.remove(node);
        }
        for (auto& [node, role] : members.nodes)
            role = Role::VOTER;
        return members;
    }
    const auto find = [&members](NodeId node) {
        return std::ranges::find(members.nodes, node, &std::pair<NodeId, Role>::first);
    };
    for (const NodeId node : change.removed) {
        if (find(node) == members.nodes.end()) return std::nullopt;
        find(node)->second = Role::LEAVING;
    }
    for (const MembershipChange::Added& added : change.added) {
        if (find(added.node_id) != members.nodes.end() || members.removed.contains(added.node_id))
            return std::nullopt;
        members.nodes.emplace_back(added.node_id, Role::LEARNER);
    }
    constexpr std::size_t STAYING_COUNT_MAX = 5;
    const std::size_t staying_count = members.nodes.size() - change.removed.size();
    if (staying_count == 0 || staying_count > STAYING_COUNT_MAX) return std::nullopt;
    std::ranges::stable_sort(members.nodes, {},
                             [](const auto& node) { return node.second == Role::LEAVING; });
    return members;
}

std::set<MemberReportChecker::Members> MemberReportChecker::successors(
    const std::set<Members>& states, std::uint32_t version) const {
    std::set<Members> found;
    for (const Members& state : states) {
        for (const Asked& asked : asked_) {
            if (asked.version.value_or(version) != version) continue;
            if (std::optional<Members> begun = begin(state, asked.change))
                found.insert(std::move(*begun));
        }
        for (std::size_t i = 0; i < state.nodes.size(); ++i) {
            const auto [node, role] = state.nodes[i];
            if (role == Role::VOTER) continue;
            Members next = state;
            next.nodes[i].second = Role::VOTER;
            if (role == Role::LEAVING) next.remove(node);
            found.insert(std::move(next));
        }
    }
    return found;
}

void MemberReportChecker::on_report(const MembershipReport& report) {
    const std::uint32_t version = report.membership.version;
    // A deposed leader may then still believe in its lease.
    if (version < version_ && !world_.clocks_keep_margin) return;
    if (std::exchange(is_version_unknown_, false)) version_ = std::max(version_, version);
    const Members reported = members_of(report.membership);
    std::set<Members> possible{members_};
    for (std::uint32_t from = version_; from < version && !possible.empty(); ++from)
        possible = successors(possible, from);
    judge(version >= version_ && possible.contains(reported),
          "the members change only as the operator has asked", [&] {
              return Seen{fmt::format("version {} has {}, and version {} has {}", version_,
                                      members_.describe(), version, reported.describe())};
          });
    judge_details(report);
    members_ = reported;
    version_ = version;
}

void MemberReportChecker::judge_details(const MembershipReport& report) {
    const auto seen = [&report] {
        return Seen{fmt::format("node {} reports {}, and waits for '{}'", report.leader.value,
                                members_of(report.membership).describe(), report.waiting_for)};
    };
    const ClusterMember* leader = report.membership.find(report.leader);
    judge(leader != nullptr && leader->is_voter, "the leader is one of the voters", seen);
    judge(!members_of(report.membership).is_changing() || !report.waiting_for.empty(),
          "a change that has steps left says what it waits for", seen);
    for (const ClusterMember& member : report.membership.members)
        judge(member.addr == added_member(member.node_id).addr,
              "a member has the address that the operator gave it", seen);
}

}  // namespace mortar::sim
