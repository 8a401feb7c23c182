#include "sim/checkers/member_checker.h"

#include <fmt/format.h>

#include "sim/checkers/synced_copies.h"

namespace mortar::sim {
namespace {

std::string list_members(const VoterHistory::Epoch& epoch) {
    if (!epoch.membership) return "the founders";
    std::string text;
    for (const ClusterMember& member : epoch.membership->members)
        text +=
            fmt::format("{}{} {}", text.empty() ? "" : ", ", member.role(), member.node_id.value);
    return text;
}

BrokerSet leaving_brokers(const ClusterMembership& membership) {
    BrokerSet leaving;
    for (const ClusterMember& member : membership.members)
        leaving[member.node_id.value - 1U] = member.is_leaving;
    return leaving;
}

}  // namespace

void MemberChecker::on_pub_ok(const PubRequest& request, const wire::PubResult& result) {
    if (request.asked.partition == ANY_PARTITION) return;
    Sequence& last = acknowledged_[request.asked];
    last = std::max(last, result.sequence);
}

void MemberChecker::on_peer_frame(const PeerFrameSent& frame) {
    if (frame.op == peer::Op::INSTALL || frame.op == peer::Op::INSTALLED) on_idle();
}

void MemberChecker::on_idle() {
    const auto& epochs = world_.members->epochs();
    for (auto next = epochs.upper_bound(judged_); next != epochs.end(); ++next) {
        if (!next->second.is_established()) continue;
        judge_step(epochs.at(judged_), next->second);
        judged_ = next->first;
    }
}

void MemberChecker::judge_step(const VoterHistory::Epoch& before,
                               const VoterHistory::Epoch& after) {
    if (before.membership == after.membership) return;
    const auto seen = [&] {
        return Seen{
            fmt::format("{} are followed by {}", list_members(before), list_members(after))};
    };
    judge((before.voters ^ after.voters).count() <= 1, "the voters change by one at a time", seen);
    judge((after.voters & ~before.voters & ~before.complete).none(),
          "a learner becomes a voter only after it has caught up", seen);

    const ClusterMembership earlier = before.membership.value_or(ClusterMembership{});
    const ClusterMembership later = after.membership.value_or(ClusterMembership{});
    const BrokerSet gone = broker_set(earlier.removed) | (before.members() & ~after.members());
    judge((gone & after.members()).none() && (gone & ~broker_set(later.removed)).none(),
          "a removed id never returns", seen);
    const BrokerSet newly_named = (after.members() & ~before.members()) |
                                  (leaving_brokers(later) & ~leaving_brokers(earlier));
    judge(!earlier.is_changing() || newly_named.none(), "one change runs at a time", seen);
}

void MemberChecker::on_change_done(const ClusterMembership& membership) {
    const VoterHistory::Epoch& present = world_.members->present();
    judge(!membership.is_changing() && present.membership &&
              present.membership->version >= membership.version,
          "a change is reported as done only after its last step is established",
          [&] { return Seen{"the members are " + list_members(present)}; });
    DurableLogs logs(world_.durable);
    SyncedCopies synced(world_, logs);
    const BrokerSet voters = broker_set(membership.voters());
    for (const auto& entry : acknowledged_) {
        const PartitionKey log = entry.first;
        const Sequence last = entry.second;
        if (deleted_.contains(log.topic_id)) continue;
        BrokerSet holders;
        for (std::size_t broker = 0; broker < world_.durable.size(); ++broker) {
            holders[broker] = voters[broker] &&
                              synced.has_synced(broker, log, last, DurableLogs::Read::FROM_START);
        }
        judge(is_majority_of(holders, voters),
              "when a change is done, a majority of the remaining voters has synced every "
              "acknowledged record",
              [&] {
                  return Seen{fmt::format("{} of {} have {}:{}", holders.count(), voters.count(),
                                          log_name(log), last.value),
                              {log, last.value, {}}};
              });
    }
}

}  // namespace mortar::sim
