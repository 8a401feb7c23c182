// WireWatch passes all bytes that a cluster and its clients send to the taps, which decode them for the checkers.
#pragma once

#include <set>

#include "sim/base/broker_node.h"
#include "sim/observe/kafka_tap.h"
#include "sim/observe/peer_tap.h"
#include "sim/observe/tap.h"

namespace mortar::sim {

class WireWatch {
  public:
    struct Events {
        // A broker of a cluster is about to say something that depends on who leads.
        std::function<void()> view_replicas;
        std::function<void(const PeerFrameSent&)> on_peer_frame = nullptr;  // after the checkers
    };

    WireWatch(SimWorld& world, const std::vector<std::unique_ptr<BrokerNode>>& brokers,
              WorldView& view, std::vector<std::unique_ptr<Checker>>& checkers, Events events)
        : world_(world),
          brokers_(brokers),
          view_(view),
          checkers_(checkers),
          events_(std::move(events)) {}

    void on_send(const SendInfo& send, ByteSpan bytes);
    void on_receive(const SendInfo& receive, std::size_t bytes);
    // A connection is over once no end can say anything on it.
    void end_dead_connections();
    const Tap& tap() const { return tap_; }
    const KafkaTap& kafka_tap() const { return kafka_tap_; }

  private:
    // Null for a client's node.
    BrokerNode* broker_of(const SimNode& node) const;
    void on_peer_bytes(const BrokerNode& sender, const SendInfo& send, ByteSpan bytes);
    void on_peer_frame(const PeerFrameSent& frame);
    void on_append(const PeerFrameSent& frame, const AppendHead& head);
    void on_peer_frame_read(const PeerFrameSent& frame);
    std::optional<TopicId> find_topic(const std::string& name) const;

    SimWorld& world_;
    const std::vector<std::unique_ptr<BrokerNode>>& brokers_;
    WorldView& view_;
    std::vector<std::unique_ptr<Checker>>& checkers_;
    Events events_;
    Tap tap_{checkers_};
    KafkaTap kafka_tap_{checkers_, [this](const std::string& name) { return find_topic(name); },
                        [this] { return world_.now(); }};
    PeerTap peer_tap_{std::bind_front(&WireWatch::on_peer_frame, this),
                      std::bind_front(&WireWatch::on_append, this),
                      std::bind_front(&WireWatch::on_peer_frame_read, this)};
    std::set<ConnId> open_connections_;
};

}  // namespace mortar::sim
