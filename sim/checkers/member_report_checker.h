// 220: every report of the members follows from the one before it, by the changes that the operator has asked for.
// It models the steps that docs/changing-nodes.md describes, and shares no code with the leader's choice of them.
#pragma once

#include <compare>

#include "sim/base/checker.h"

namespace mortar::sim {

inline constexpr int MEMBER_REPORT_CHECKER = 220;

// The calls come from one operator, who sends a request only after the previous one has ended.
class MemberReportChecker : public Checker {
  public:
    MemberReportChecker(Violations& violations, const WorldView& world, std::size_t founder_count);

    // A leader with this version of the members has accepted it. It can begin only as the next version.
    void on_accepted(const MembershipChange& change, std::uint32_t version);
    // The request may still arrive at any time.
    void on_outcome_unknown(const MembershipChange& change);
    // All other members were removed by force. Each repetition of that command has raised the version.
    void on_forced(NodeId survivor);
    void on_report(const MembershipReport& report);

  private:
    enum class Role : std::uint8_t { VOTER, LEARNER, LEAVING };
    struct Members {
        std::vector<std::pair<NodeId, Role>> nodes;  // in the order of preference
        std::set<NodeId> removed;
        auto operator<=>(const Members&) const = default;

        bool is_changing() const;
        void remove(NodeId node);
        std::string describe() const;
    };
    struct Asked {
        MembershipChange change;
        std::optional<std::uint32_t> version;  // nothing for any
    };

    static Members members_of(const ClusterMembership& membership);
    // Nothing if the change must be refused, or does nothing.
    static std::optional<Members> begin(Members members, const MembershipChange& change);
    std::set<Members> successors(const std::set<Members>& states, std::uint32_t version) const;
    void judge_details(const MembershipReport& report);

    const WorldView& world_;
    Members members_;  // as last reported
    std::uint32_t version_ = 0;
    bool is_version_unknown_ = false;
    std::vector<Asked> asked_;
};

}  // namespace mortar::sim
