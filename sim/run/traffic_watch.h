// traffic_watch: passes all bytes that are sent to the taps, which decode them for the checkers.
#pragma once

#include <set>

#include "nemesis/nemesis.h"
#include "sim/observe/kafka_tap.h"
#include "sim/observe/peer_tap.h"
#include "sim/observe/tap.h"
#include "sim/run/leader_watch.h"

namespace mortar::sim {

class TrafficWatch {
  public:
    TrafficWatch(RunState& state, LeaderWatch& leaders, FaultRunner& faults)
        : state_(state), leaders_(leaders), faults_(faults), tap_(state.checkers) {}

    void on_send(const SendInfo& send, ByteSpan bytes);
    // A connection is over once no end can say anything on it.
    void end_dead_connections();
    const Tap& tap() const { return tap_; }
    const KafkaTap& kafka_tap() const { return kafka_tap_; }

  private:
    static bool is_of_peer_port(const SendInfo& send);
    void on_peer_bytes(const SendInfo& send, ByteSpan bytes);
    void on_peer_frame(const PeerFrameSent& frame);
    std::optional<TopicId> find_topic(const std::string& name) const;

    RunState& state_;
    LeaderWatch& leaders_;
    FaultRunner& faults_;
    Tap tap_;
    KafkaTap kafka_tap_{state_.checkers,
                        [this](const std::string& name) { return find_topic(name); },
                        [this] { return state_.world.now(); }};
    PeerTap peer_tap_{[this](const PeerFrameSent& frame) { on_peer_frame(frame); }};
    std::set<ConnId> open_connections_;
};

}  // namespace mortar::sim
