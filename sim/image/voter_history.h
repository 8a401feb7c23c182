// VoterHistory says which brokers were the voters in each leader epoch. It reads that from the brokers' replica/state files.
#pragma once

#include <bitset>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "core/base/cluster_membership.h"
#include "sim/image/image_reader.h"

namespace mortar::sim {

// By the index of a broker, which is its node id less one.
using BrokerSet = std::bitset<16>;

inline BrokerSet first_brokers(std::size_t count) {
    return {(1ULL << count) - 1};
}
inline bool is_majority_of(BrokerSet brokers, BrokerSet voters) {
    return (brokers & voters).count() > voters.count() / 2;
}
BrokerSet broker_set(const std::vector<NodeId>& nodes);

class VoterHistory {
  public:
    struct Epoch {
        std::optional<ClusterMembership> membership;  // nothing before the first change
        BrokerSet voters;
        BrokerSet installed = {};
        BrokerSet complete = {};  // installed with every log

        // Only then can its leader have committed anything.
        bool is_established() const { return is_majority_of(installed, voters); }
        BrokerSet members() const {
            return membership ? voters | broker_set(membership->learners()) : voters;
        }
    };
    using OnStep = std::function<void(std::size_t leader, const ClusterMembership&)>;

    // The first founder_count brokers are the voters until the first change.
    VoterHistory(std::vector<Image> disks, std::size_t founder_count);

    // Reads the files that have changed. It misses an epoch that every broker has left since the last call. The functions below call it.
    void look();
    const std::map<LeaderEpoch, Epoch>& epochs();
    // The newest one that is established.
    const Epoch& present();
    BrokerSet voters_of(const std::optional<ClusterMembership>& membership) const;
    // The founders, if no broker was installed in that epoch.
    BrokerSet voters_in(LeaderEpoch leader_epoch);
    // Whether these are a majority in the epoch in which a record was written, or in a later one, which may have committed it.
    bool is_majority(BrokerSet brokers, LeaderEpoch written_in);

    // It is called when a step of a change is first seen, which is on the disk of its leader.
    void set_on_step(OnStep on_step) { on_step_ = std::move(on_step); }

  private:
    void read(std::size_t broker);

    std::vector<Image> disks_;
    std::vector<std::uint64_t> stamps_;  // by broker
    std::map<LeaderEpoch, Epoch> epochs_;
    std::uint32_t newest_version_ = 0;
    OnStep on_step_;
};

}  // namespace mortar::sim
