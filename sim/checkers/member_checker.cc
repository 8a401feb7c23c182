#include "sim/checkers/member_checker.h"

#include <fmt/format.h>

#include "core/replica/promise.h"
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
    if (frame.to == STRANGER) return;
    if (frame.op == peer::Op::PREPARE) {
        judge_candidate(frame.from, frame.as<peer::Prepare>().leader_epoch);
    } else if (frame.op == peer::Op::PROMISE) {
        const auto vote = frame.as<peer::PromiseGiven>();
        if (!vote.is_blank) judge_named(frame.from, vote.installed_epoch, vote.membership);
    } else if (frame.op == peer::Op::INSTALL) {
        judge_install(frame, frame.as<peer::Install>());
        on_idle();
    } else if (frame.op == peer::Op::INSTALLED) {
        judge_saved(frame.from, frame.as<peer::Installed>().leader_epoch);
        on_idle();
    }
}

void MemberChecker::judge_candidate(std::size_t broker, LeaderEpoch leader_epoch) {
    const LeaderEpoch installed =
        read_state(world_.durable[broker]).value_or(SeenState{}).installed_epoch;
    if (installed == LeaderEpoch(0) || installed >= leader_epoch) return;
    judge(world_.voters_in(installed)[broker], "only a voter stands for election", [&] {
        return Seen{
            fmt::format("broker{} stands in leader_epoch {}", broker + 1, leader_epoch.value)};
    });
}

void MemberChecker::judge_install(const PeerFrameSent& frame, const peer::Install& install) {
    judge_named(frame.from, install.leader_epoch, install.membership);
    const VoterHistory::Epoch epoch{install.membership,
                                    world_.members->voters_of(install.membership)};
    judge(epoch.voters[frame.from] && epoch.members()[frame.to],
          "a leader is a voter, and installs only members", [&] {
              return Seen{fmt::format("broker{} installs broker{} among {}", frame.from + 1,
                                      frame.to + 1, list_members(epoch))};
          });
}

void MemberChecker::judge_saved(std::size_t broker, LeaderEpoch leader_epoch) {
    const Result<Promise> state =
        decode_promise(world_.durable[broker].read("replica/state", 0, UINT32_MAX));
    if (state.ok() && state->installed_epoch == leader_epoch)
        judge_named(broker, leader_epoch, state->membership);
}

// An epoch's members are first seen on the disk of its leader.
void MemberChecker::judge_named(std::size_t broker, LeaderEpoch leader_epoch,
                                const std::optional<ClusterMembership>& named) {
    const auto& epochs = world_.members->epochs();
    const auto epoch = epochs.find(leader_epoch);
    if (epoch == epochs.end()) return;
    judge(named == epoch->second.membership, "all nodes save and name the members of their epoch",
          [&] {
              return Seen{fmt::format("in leader_epoch {}, broker{} has {} instead of {}",
                                      leader_epoch.value, broker + 1, list_members({named, {}}),
                                      list_members(epoch->second))};
          });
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
    // The operator has taken this step by force, and checker 220 judges its result.
    if (!before.membership && world_.forced && world_.forced->removes_others &&
        after.members() == BrokerSet().set(world_.forced->survivor))
        return;
    const auto seen = [&] {
        return Seen{
            fmt::format("{} are followed by {}", list_members(before), list_members(after))};
    };
    judge((before.voters ^ after.voters).count() <= 1, "the voters change by one at a time", seen);
    judge((after.voters & ~before.voters & ~before.complete).none(),
          "a learner becomes a voter only after it has caught up", seen);
    if (before.voters != after.voters) {
        judge(is_majority_of(before.complete, before.voters) &&
                  is_majority_of(before.complete, after.voters),
              "a step needs every log on a majority of the present voters and of the next ones",
              seen);
        judge((before.members() & ~before.voters & ~before.complete).none(),
              "the voters change only after all learners have caught up", seen);
    }

    const ClusterMembership earlier = before.membership.value_or(ClusterMembership{});
    const ClusterMembership later = after.membership.value_or(ClusterMembership{});
    const BrokerSet gone = broker_set(earlier.removed) | (before.members() & ~after.members());
    judge((gone & after.members()).none() && (gone & ~broker_set(later.removed)).none(),
          "a removed id never returns", seen);
    const BrokerSet newly_named = (after.members() & ~before.members()) |
                                  (leaving_brokers(later) & ~leaving_brokers(earlier));
    judge(!earlier.is_changing() || newly_named.none(), "one change runs at a time", seen);
    judge((before.voters & ~after.voters & ~leaving_brokers(earlier)).none(),
          "only a voter that was marked as leaving is removed", seen);
    const std::size_t staying_count = (after.members() & ~leaving_brokers(later)).count();
    // A cancellation keeps the present voters, however many they are.
    const bool is_cancelled = after.voters == before.voters && !later.is_changing();
    judge(staying_count >= 1 && (staying_count <= 5 || is_cancelled) && after.voters.count() <= 6 &&
              after.members().count() <= 8,
          "a change leaves one to five nodes, with at most six voters and eight nodes on the way",
          seen);
    const auto keeps_slot = [&later](const ClusterMember& member) {
        const ClusterMember* same = later.find(member.node_id);
        return same == nullptr || same->slot == member.slot;
    };
    judge(later.version > earlier.version && std::ranges::all_of(earlier.members, keeps_slot),
          "a step raises the version, and gives no member another range of producer ids", seen);
}

void MemberChecker::on_change_done(const ClusterMembership& membership) {
    const VoterHistory::Epoch& present = world_.members->present();
    judge(!membership.is_changing() && present.membership &&
              present.membership->version >= membership.version,
          "a change is reported as done only after its last step is established",
          [&] { return Seen{"the members are " + list_members(present)}; });
    const auto is_complete = [&membership](const auto& each) {
        const VoterHistory::Epoch& epoch = each.second;
        return epoch.membership && epoch.membership->version == membership.version &&
               is_majority_of(epoch.complete, epoch.voters);
    };
    judge(std::ranges::any_of(world_.members->epochs(), is_complete),
          "a change is reported as done only when a majority of the voters has every log",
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
