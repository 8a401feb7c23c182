#include "core/replica/election/succession.h"

#include <algorithm>

namespace mortar {

void Succession::request(NodeId successor) {
    requested_successor_ = successor;
    requested_until_ = clock_.now() + HAND_OVER_REQUEST_LIFETIME;
}

bool Succession::has_resigned_follower(peer::Resignation reason) const {
    return std::ranges::any_of(
        reports_, [reason](const auto& each) { return each.second.resignation == reason; });
}

peer::StoreAccess Succession::store_access_of(NodeId node) const {
    if (node == options_.self && options_.store_access) return options_.store_access();
    const auto found = reports_.find(node);
    return found == reports_.end() ? peer::StoreAccess::UNKNOWN : found->second.store_access;
}

bool Succession::has_better_store_access(NodeId follower) const {
    return store_access_of(options_.self) == peer::StoreAccess::LOST &&
           store_access_of(follower) == peer::StoreAccess::WORKS;
}

bool Succession::has_worse_store_access(NodeId follower) const {
    return store_access_of(follower) >= peer::StoreAccess::FAILING &&
           store_access_of(options_.self) < peer::StoreAccess::FAILING;
}

template <class Filter>
std::optional<NodeId> Succession::best_in_sync(Filter is_eligible) const {
    std::optional<NodeId> best;
    for (const FollowerStatus& follower : replication_.followers()) {
        if (!follower.is_installed || !follower.is_in_sync || !is_eligible(follower)) continue;
        if (!best || options_.rank_of(follower.node_id) < options_.rank_of(*best))
            best = follower.node_id;
    }
    return best;
}

std::optional<NodeId> Succession::best_successor() const {
    const auto has_good_disk = [this](const FollowerStatus& each) {
        return disks_.trouble_of(each.node_id).empty();
    };
    std::optional<NodeId> best = best_in_sync([&](const FollowerStatus& each) {
        return has_good_disk(each) && store_access_of(each.node_id) < peer::StoreAccess::FAILING;
    });
    if (!best) best = best_in_sync(has_good_disk);
    return best ? best : best_in_sync([](const FollowerStatus&) { return true; });
}

// A follower with a good disk if this node's is bad, or one that can use the object store if this node cannot. Otherwise one
// that has priority over this node, and has been in sync and well for long enough.
std::optional<NodeId> Succession::preferred_successor() const {
    const MonoTime now = clock_.now();
    if (const std::optional<NodeId> requested = best_in_sync([&](const FollowerStatus& follower) {
            return follower.node_id == requested_successor_ && now < requested_until_;
        }))
        return requested;
    if (disks_.has_been_unwell_for(options_.self, BAD_DISK_WAIT, now)) {
        return best_in_sync([&](const FollowerStatus& follower) {
            return disks_.has_been_well_for(follower.node_id, BAD_DISK_WAIT, now);
        });
    }
    if (store_access_of(options_.self) == peer::StoreAccess::LOST) {
        const std::optional<NodeId> able = best_in_sync([&](const FollowerStatus& follower) {
            return has_better_store_access(follower.node_id) &&
                   reports_.at(follower.node_id).resignation != peer::Resignation::SLOW_LINK &&
                   disks_.has_been_well_for(follower.node_id, BAD_DISK_WAIT, now);
        });
        if (able) return able;
    }
    if (has_resigned_follower(peer::Resignation::REQUESTED) ||
        has_resigned_follower(peer::Resignation::SLOW_LINK))
        return std::nullopt;
    const auto is_preferred = [&](const FollowerStatus& follower) {
        // With another list it might hand leadership back.
        if (options_.shares_priority && !options_.shares_priority(follower.node_id)) return false;
        if (has_worse_store_access(follower.node_id)) return false;
        return disks_.trouble_of(follower.node_id).empty() &&
               options_.rank_of(follower.node_id) < options_.rank_of(options_.self);
    };
    // Only the best one, or the second would lead until the first had waited once more.
    const std::optional<NodeId> best = best_in_sync(is_preferred);
    return best_in_sync([&](const FollowerStatus& follower) {
        return follower.node_id == best &&
               disks_.has_been_well_for(follower.node_id, PREFERRED_LEADER_WAIT, now) &&
               now >= follower.in_sync_since + PREFERRED_LEADER_WAIT;
    });
}

}  // namespace mortar
