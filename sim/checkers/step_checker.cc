// 131: a leader takes only the steps that the operator has asked for, and only from an epoch that it has led. It changes the voters
// only once the step interval has passed, and only if a majority of the present voters and of the next ones is sound as far as it can
// know. A step is judged with its first INSTALL, whether or not it is ever established.
#include <fmt/format.h>

#include "sim/checkers/checkers.h"
#include "sim/observe/follower_standing.h"

namespace mortar::sim {
namespace {

BrokerSet leaving_in(const VoterHistory::Epoch& epoch) {
    BrokerSet leaving;
    if (!epoch.membership) return leaving;
    for (const ClusterMember& member : epoch.membership->members)
        leaving[member.node_id.value - 1U] = member.is_leaving;
    return leaving;
}

class StepsRequested final : public Checker {
  public:
    StepsRequested(const WorldView& world, Duration step_interval, Violations& violations)
        : Checker(131, violations), world_(world), step_interval_(step_interval) {}

    void on_admin(const AdminRequest& admin) override {
        const DeclareRequest* request = admin.managing();
        if (request == nullptr || request->manage->action != wire::ManageAction::CHANGE_MEMBERS)
            return;
        const MembershipChange& change = request->manage->members;
        if (std::ranges::count(changes_, change) == 0) changes_.push_back(change);
    }

    void on_append(const PeerFrameSent& frame, const AppendHead& append) override {
        standing_.on_append(frame, append);
    }
    void on_peer_frame_read(const PeerFrameSent& frame) override { standing_.on_read(frame); }

    void on_peer_frame(const PeerFrameSent& frame) override {
        standing_.on_sent(frame);
        if (frame.op != peer::Op::INSTALL) return;
        const auto install = frame.as<peer::Install>();
        if (!terms_.try_emplace(install.leader_epoch, frame.from, frame.now).second) return;
        const auto& epochs = world_.members->epochs();
        const auto base = std::find_if(
            std::make_reverse_iterator(epochs.lower_bound(install.leader_epoch)), epochs.rend(),
            [](const auto& each) { return each.second.is_established(); });
        const VoterHistory::Epoch next{install.membership,
                                       world_.members->voters_of(install.membership)};
        const auto seen = [&] {
            return Seen{fmt::format("broker{} takes a step from leader_epoch {} in {}",
                                    frame.from + 1, base->first.value, install.leader_epoch.value)};
        };
        judge(is_requested(base->second, next), "each step is part of a requested change", seen);
        const auto term = terms_.find(base->first);
        if (term == terms_.end()) return;
        const bool is_inherited = std::any_of(
            epochs.find(base->first), epochs.lower_bound(install.leader_epoch),
            [&](const auto& each) { return each.second.membership == next.membership; });
        judge(is_inherited || term->second.leader == frame.from,
              "only the leader of an epoch takes a step from it", seen);
        if (next.voters == base->second.voters) return;
        judge(on_fastest_clock(frame.now - term->second.began_at) >= step_interval_ ||
                  !world_.clocks_keep_margin,
              "the voters change only a step interval after the last election", seen);
        const BrokerSet sound = ~standing_.weak_at_end(base->first, HEARTBEATS_AFTER_DECISION);
        judge(!world_.clocks_keep_margin || (is_majority_of(sound, base->second.voters) &&
                                             is_majority_of(sound, next.voters)),
              "a step needs a sound majority of the present voters and of the next ones", seen);
    }

  private:
    struct Term {
        std::size_t leader;
        MonoTime began_at;  // its first INSTALL
    };

    // A leader lets its requests finish for half a second, and then takes the step.
    static constexpr std::size_t HEARTBEATS_AFTER_DECISION = 6;

    bool is_requested(const VoterHistory::Epoch& before, const VoterHistory::Epoch& after) const {
        const BrokerSet added = after.members() & ~before.members();
        const BrokerSet marked = leaving_in(after) & ~leaving_in(before);
        const BrokerSet dropped_learners = before.members() & ~before.voters & ~after.members();
        const BrokerSet kept = leaving_in(before) & after.members() & ~leaving_in(after);
        if (dropped_learners.any() || kept.any()) {
            return std::ranges::any_of(changes_, &MembershipChange::cancels) &&
                   after.voters == before.voters && after.members() == after.voters &&
                   leaving_in(after).none();
        }
        if (added.none() && marked.none()) return true;
        return std::ranges::any_of(changes_, [&](const MembershipChange& change) {
            return !change.cancels && change.added.size() == added.count() &&
                   change.removed.size() == marked.count() && begins(change, *after.membership);
        });
    }

    static bool begins(const MembershipChange& change, const ClusterMembership& membership) {
        const auto is_learner = [&membership](const MembershipChange::Added& node) {
            const ClusterMember* member = membership.find(node.node_id);
            return member != nullptr && !member->is_voter && member->addr == node.addr;
        };
        const auto is_leaving = [&membership](NodeId node_id) {
            const ClusterMember* member = membership.find(node_id);
            return member != nullptr && member->is_leaving;
        };
        return std::ranges::all_of(change.added, is_learner) &&
               std::ranges::all_of(change.removed, is_leaving);
    }

    const WorldView& world_;
    Duration step_interval_;
    FollowerStanding standing_{world_};
    std::vector<MembershipChange> changes_;  // all that were sent
    std::map<LeaderEpoch, Term> terms_;
};

}  // namespace

std::unique_ptr<Checker> make_step_checker(const WorldView& world, Duration step_interval,
                                           Violations& violations) {
    return std::make_unique<StepsRequested>(world, step_interval, violations);
}

}  // namespace mortar::sim
