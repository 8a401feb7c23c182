// FollowerStanding says what each leader can know of its followers, from the frames between them. It asks no broker.
// A leader that is paused notices nothing, so lengths of time are counted in its heartbeats.
#pragma once

#include <array>

#include "sim/base/checker.h"

namespace mortar::sim {

class FollowerStanding {
  public:
    explicit FollowerStanding(const WorldView& world) : world_(world) {}

    // As the checkers get them.
    void on_sent(const PeerFrameSent& frame);
    void on_append(const PeerFrameSent& frame, const AppendHead& append);
    void on_read(const PeerFrameSent& frame);

    // The following are about the whole time from `since` until now.
    // The responses that the leader has read give it no lease.
    bool lacks_lease(LeaderEpoch leader_epoch, MonoTime since);
    // The follower was not installed, or has confirmed nothing for well over a second although it was sent records.
    bool is_behind(LeaderEpoch leader_epoch, std::size_t follower, MonoTime since);
    // Why the leader must not send consumers there, or null.
    const char* find_weakness(LeaderEpoch leader_epoch, std::size_t follower, MonoTime since);
    // The followers that had such a weakness, other than being no voter, during all of the leader's last heartbeats.
    BrokerSet weak_at_end(LeaderEpoch leader_epoch, std::size_t heartbeat_count);
    // It has been elected in some epoch.
    bool has_led(std::size_t broker) const { return leaders_[broker]; }

  private:
    struct Heartbeat {
        MonoTime stamp;    // by the leader's clock
        MonoTime left_at;  // in true time
    };
    struct Follower {
        bool is_installed = false;
        MonoTime heard_at;
        std::optional<MonoTime> answered;  // when the last heartbeat left that it has answered
        MonoTime needs_repair_since = NEVER;
        MonoTime stalled_since = NEVER;
        std::map<PartitionKey, Sequence> confirmed;
    };
    struct Term {
        std::size_t leader = 0;
        std::vector<Heartbeat> heartbeats;
        std::array<Follower, BrokerSet().size()> followers;
        std::map<PartitionKey, MonoTime> appended_at;  // when its records were last sent

        std::ptrdiff_t heartbeats_between(MonoTime from, MonoTime until) const;
    };

    const char* find_problem(LeaderEpoch leader_epoch, std::size_t follower, MonoTime since);

    const WorldView& world_;
    std::map<LeaderEpoch, Term> terms_;
    BrokerSet leaders_;
};

}  // namespace mortar::sim
