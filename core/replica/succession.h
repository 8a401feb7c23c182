// Succession decides which follower should take over from this leader, and when: on request, because of this node's disk, or
// because of leader_priority. It affects availability only.
#pragma once

#include <map>
#include <optional>

#include "core/replica/disk_ranking.h"
#include "core/replica/election.h"
#include "core/replica/leader.h"

namespace mortar {

// A preferred leader that has returned takes over after it has been in sync for this long.
inline constexpr Duration PREFERRED_LEADER_WAIT = seconds(30);
// A leader hands over after its disk has been unwell for this long.
inline constexpr Duration BAD_DISK_WAIT = seconds(1);
// A requested handover is dropped if its successor is not in sync within this time.
inline constexpr Duration HAND_OVER_REQUEST_LIFETIME = seconds(10);

class Succession {
  public:
    Succession(const Clock& clock, const ReplicaOptions& options, const Leader& replication,
               const DiskRanking& disks)
        : clock_(clock), options_(options), replication_(replication), disks_(disks) {}

    void request(NodeId successor);
    // While a follower reports a resignation, leader_priority moves nothing.
    void on_report(NodeId node, peer::Resignation resignation) { resigned_[node] = resignation; }
    bool has_resigned_follower(peer::Resignation reason) const;

    // For a leader that must go. Nothing if no follower is in sync.
    std::optional<NodeId> best_successor() const;
    // The follower to hand over to now, if any.
    std::optional<NodeId> preferred_successor() const;

  private:
    template <class Filter>
    std::optional<NodeId> best_in_sync(Filter is_eligible) const;

    const Clock& clock_;
    const ReplicaOptions& options_;
    const Leader& replication_;
    const DiskRanking& disks_;
    std::optional<NodeId> requested_successor_;
    MonoTime requested_until_{};
    std::map<NodeId, peer::Resignation> resigned_;
};

}  // namespace mortar
