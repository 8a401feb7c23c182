// The members of a cluster whose nodes have been changed, an operator's request to change them, and the progress of that change.
// A membership belongs to a leader epoch: a node saves it when it is installed in that epoch. docs/replication.md has the argument.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/ids.h"

namespace mortar {

// When a change is done. One more is allowed on the way.
inline constexpr std::size_t VOTER_COUNT_MAX = 5;
inline constexpr std::size_t MEMBER_COUNT_MAX = 8;  // voters and learners together
inline constexpr std::size_t REMOVED_COUNT_MAX = 1024;
inline constexpr std::size_t MEMBER_ADDRESS_BYTES_MAX = 512;
inline constexpr std::size_t MEMBERSHIP_BYTES_MAX = 8192;

struct ClusterMember {
    NodeId node_id;
    std::string addr;  // of its peer listener
    // Unique among the members, and below MEMBER_COUNT_MAX. It keeps the producer ids of different nodes apart.
    std::uint8_t slot = 0;
    bool is_voter = true;  // otherwise a learner, which counts in no majority
    bool is_leaving = false;
    bool operator==(const ClusterMember&) const = default;

    std::string_view role() const {
        return !is_voter ? "learner" : is_leaving ? "leaving" : "voter";
    }
};

struct ClusterMembership {
    std::uint32_t version = 0;                // every step of a change raises it
    std::vector<ClusterMember> members = {};  // in the order in which they are preferred as leader
    std::vector<NodeId> removed = {};         // ascending; these ids never return
    bool operator==(const ClusterMembership&) const = default;

    const ClusterMember* find(NodeId node_id) const;
    bool was_removed(NodeId node_id) const;
    // Both ascending.
    std::vector<NodeId> voters() const;
    std::vector<NodeId> learners() const;
    bool is_changing() const;
    // Its id never returns.
    void remove(NodeId node_id);
};

struct MembershipChange {
    struct Added {
        NodeId node_id;
        std::string addr;
        bool operator==(const Added&) const = default;
    };
    std::vector<Added> added = {};
    std::vector<NodeId> removed = {};
    bool cancels = false;  // the change that is running; both lists are empty then
    bool operator==(const MembershipChange&) const = default;

    // Whether this change has been started or completed.
    bool is_part_of(const ClusterMembership& membership) const;
};

// What the leader knows.
struct MembershipReport {
    struct Progress {
        std::string problem;              // empty if it is in sync and its replicas are intact
        std::uint64_t missing_bytes = 0;  // an estimate, of a learner only
        bool operator==(const Progress&) const = default;
    };
    ClusterMembership membership = {};
    std::vector<Progress> progress = {};  // one for each member
    NodeId leader = {};
    // What the change is waiting for. Empty once it is done, and removed nodes may be destroyed.
    std::string waiting_for = {};
    bool operator==(const MembershipReport&) const = default;
};

void write_membership(ByteWriter& writer, const ClusterMembership& membership);
void write_membership_change(ByteWriter& writer, const MembershipChange& change);
void write_membership_report(ByteWriter& writer, const MembershipReport& report);
// Nothing if the bytes break a rule or a limit of this file.
std::optional<ClusterMembership> read_membership(ByteReader& reader);
std::optional<MembershipChange> read_membership_change(ByteReader& reader);
std::optional<MembershipReport> read_membership_report(ByteReader& reader);

}  // namespace mortar
