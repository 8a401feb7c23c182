// AvailabilityChecker: while a majority of the voters works and holds a partition, no client of that partition waits for long.
// It asks the simulated machines, disks and links which majorities there are:
//   - A broker works if its process runs and its disk neither hangs nor is slowed down.
//   - A link works if it is not cut and carries twice what the clients offer.
//   - A broker holds a partition if its disk lacks no more of the acknowledged messages than the link carries in a second.
//   - A bare majority cannot elect a leader while one of its brokers cannot prove that it has lost nothing.
// A producer's wait for a message ends with its acknowledgement, and a consumer's with the confirmation of its ACK or commit. Only
// the time for which one majority has lasted counts.
// Errors: TIMED_OUT, whose detail names the client and the majority.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "sim/availability/traffic.h"
#include "sim/base/broker_node.h"

namespace mortar::sim {

inline constexpr Duration PAUSE_MAX = seconds(5);
// Clients notice a leader that is frozen or without power only by their timeouts, and so do the consumers of such a follower.
inline constexpr Duration PAUSE_AFTER_SILENCE_MAX = seconds(15);

class AvailabilityChecker {
  public:
    using Brokers = std::vector<std::unique_ptr<BrokerNode>>;

    AvailabilityChecker(SimWorld& world, const Brokers& brokers,
                        const std::deque<Traffic>& traffic);

    // Call it often, and after each change to the faults.
    Result<void> look();
    VoterHistory& voters() { return history_; }
    void on_leader_silenced() { silenced_at_ = world_.now(); }
    void on_silenced(std::size_t broker) { silent_since_[broker] = world_.now(); }
    // A consumer stays with a follower whose link to the clients is slow, and is then not judged.
    void on_slowed_for_clients(std::size_t broker) { silent_since_[broker] = NEVER; }

    // How often a partition's clients were judged while a broker or a link did not work.
    std::uint64_t checks_during_faults() const { return checks_during_faults_; }
    Duration longest_wait() const { return longest_wait_; }

  private:
    using Majority = std::vector<std::size_t>;  // indexes of brokers, ascending

    static std::vector<Majority> smallest_majorities(BrokerSet voters);
    void follow_voters();
    static bool works(BrokerNode& broker);
    // Of the slowest path between its brokers; 0 if one is cut.
    std::int64_t link_bytes_per_second(const Majority& majority) const;
    bool works(const Majority& majority) const;
    bool needs_further_vote(const Majority& majority) const;
    bool holds(std::size_t broker, const Traffic& traffic, std::int64_t slack_bytes);
    // The majority that has worked and held the partition for the longest time, and since when.
    std::optional<std::pair<MonoTime, Majority>> oldest_majority(const Traffic& traffic);
    Result<void> judge(const Traffic& traffic, bool is_producer, MonoTime since,
                       const Majority& majority);

    SimWorld& world_;
    const Brokers& brokers_;
    const std::deque<Traffic>& traffic_;
    VoterHistory history_;
    BrokerSet voters_;
    std::vector<Majority> majorities_;
    std::map<std::pair<PartitionKey, Majority>, MonoTime> able_since_;
    std::map<std::pair<PartitionKey, std::size_t>, LogFollower> replicas_;  // by broker
    std::optional<MonoTime> silenced_at_;
    std::map<std::size_t, MonoTime> silent_since_;  // by broker; NEVER if it is only slow
    std::map<PartitionKey, MonoTime>
        follower_silent_since_;  // the one that its consumer was reading from
    std::uint64_t checks_during_faults_ = 0;
    Duration longest_wait_;
};

}  // namespace mortar::sim
