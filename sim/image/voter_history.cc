#include "sim/image/voter_history.h"

#include <algorithm>

#include "core/replica/promise.h"
#include "sim/image/replica_marks.h"

namespace mortar::sim {

BrokerSet broker_set(const std::vector<NodeId>& nodes) {
    BrokerSet brokers;
    for (const NodeId node : nodes)
        brokers.set(node.value - 1U);
    return brokers;
}

VoterHistory::VoterHistory(std::vector<Image> disks, std::size_t founder_count)
    : disks_(std::move(disks)), stamps_(disks_.size()) {
    const BrokerSet founders = first_brokers(founder_count);
    epochs_.emplace(LeaderEpoch(0), Epoch{std::nullopt, founders, founders});
}

void VoterHistory::look() {
    for (std::size_t broker = 0; broker < disks_.size(); ++broker) {
        const std::uint64_t stamp = disks_[broker].stamp("replica/state");
        if (std::exchange(stamps_[broker], stamp) != stamp) read(broker);
    }
}

void VoterHistory::read(std::size_t broker) {
    const Result<Promise> state =
        decode_promise(disks_[broker].read("replica/state", 0, UINT32_MAX));
    if (!state.ok()) return;
    const Epoch found{state->membership, voters_of(state->membership)};
    Epoch& epoch = epochs_.try_emplace(state->installed_epoch, found).first->second;
    epoch.installed.set(broker);
    if (read_marks(disks_[broker]).left_out.empty()) epoch.complete.set(broker);
    if (!found.membership || found.membership->version <= newest_version_) return;
    newest_version_ = found.membership->version;
    if (on_step_) on_step_(broker, *found.membership);
}

const std::map<LeaderEpoch, VoterHistory::Epoch>& VoterHistory::epochs() {
    look();
    return epochs_;
}

const VoterHistory::Epoch& VoterHistory::present() {
    look();
    return std::find_if(epochs_.rbegin(), epochs_.rend(),
                        [](const auto& each) { return each.second.is_established(); })
        ->second;
}

BrokerSet VoterHistory::voters_of(const std::optional<ClusterMembership>& membership) const {
    return membership ? broker_set(membership->voters()) : epochs_.begin()->second.voters;
}

BrokerSet VoterHistory::voters_in(LeaderEpoch leader_epoch) {
    look();
    const auto found = epochs_.find(leader_epoch);
    return (found == epochs_.end() ? epochs_.begin() : found)->second.voters;
}

bool VoterHistory::is_majority(BrokerSet brokers, LeaderEpoch written_in) {
    look();
    return std::any_of(epochs_.lower_bound(written_in), epochs_.end(), [brokers](const auto& each) {
        return each.second.is_established() && is_majority_of(brokers, each.second.voters);
    });
}

}  // namespace mortar::sim
