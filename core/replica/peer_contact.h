// PeerContact tells a node when it was last in touch with a majority of the cluster.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <vector>

#include "core/base/ids.h"
#include "core/env/clock.h"

namespace mortar {

class PeerContact {
  public:
    // A node that has just started has missed nothing yet.
    PeerContact(std::size_t majority, MonoTime started_at) : majority_heard_at_(started_at) {
        set_majority(majority);
    }

    void set_majority(std::size_t majority) {
        peer_count_min_ = std::max<std::size_t>(majority - 1, 1);
    }

    void on_heard(NodeId node, MonoTime now) {
        heard_at_[node] = now;
        if (heard_at_.size() < peer_count_min_) return;
        std::vector<MonoTime> times;
        times.reserve(heard_at_.size());
        for (const auto& [peer, at] : heard_at_)
            times.push_back(at);
        std::ranges::sort(times, std::greater<>());
        majority_heard_at_ = std::max(majority_heard_at_, times[peer_count_min_ - 1]);
    }
    // A leader or a candidate speaks for a majority. Followers do not talk to each other.
    void on_leader_heard(MonoTime now) { majority_heard_at_ = now; }

    MonoTime majority_heard_at() const { return majority_heard_at_; }

  private:
    std::size_t peer_count_min_ = 1;
    std::map<NodeId, MonoTime> heard_at_;
    MonoTime majority_heard_at_;
};

}  // namespace mortar
