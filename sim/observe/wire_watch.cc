#include "sim/observe/wire_watch.h"

#include <algorithm>

namespace mortar::sim {
namespace {

bool is_of_peer_port(const SendInfo& send) {
    static const std::string PORT = ":" + std::to_string(PEER_PORT);
    return send.local_address.ends_with(PORT) || send.peer_address.ends_with(PORT);
}

}  // namespace

void WireWatch::on_send(const SendInfo& send, ByteSpan bytes) {
    const BrokerNode* const sender = broker_of(*send.node);
    const bool is_cluster = brokers_.size() > 1;
    if (is_cluster && is_of_peer_port(send)) {
        if (sender != nullptr) on_peer_bytes(*sender, send, bytes);
        return;
    }
    if (sender != nullptr) {
        if (is_cluster) events_.view_replicas();
        view_.broker_of.emplace(send.conn_id, sender->index());
    }
    if (is_of_kafka_port(send)) {
        if (sender == nullptr) return kafka_tap_.on_client_bytes(send.conn_id, bytes);
        const ReplicaView office = sender->replica_view();
        return kafka_tap_.on_broker_bytes(send.conn_id, bytes,
                                          {office.broker, office.life, office.leader_epoch});
    }
    if (sender == nullptr) {
        tap_.on_client_bytes(send.conn_id, bytes);
    } else {
        tap_.on_broker_bytes(send.conn_id, bytes);
    }
    open_connections_.insert(send.conn_id);
}

void WireWatch::on_receive(const SendInfo& receive, std::size_t bytes) {
    const BrokerNode* const reader = broker_of(*receive.node);
    if (reader == nullptr) return;
    if (is_of_peer_port(receive)) {
        peer_tap_.on_read(receive.conn_id, reader->index(), bytes, world_.now());
    } else if (is_of_kafka_port(receive)) {
        kafka_tap_.on_broker_read(receive.conn_id, bytes);
    }
}

BrokerNode* WireWatch::broker_of(const SimNode& node) const {
    for (const auto& broker : brokers_) {
        if (&broker->node() == &node) return broker.get();
    }
    return nullptr;
}

void WireWatch::on_peer_bytes(const BrokerNode& sender, const SendInfo& send, ByteSpan bytes) {
    std::size_t to = STRANGER;
    for (const auto& broker : brokers_) {
        if (send.peer_address.starts_with(broker->name())) to = broker->index();
    }
    peer_tap_.on_bytes({send.conn_id, sender.index(), to, world_.now(), send.node->life(),
                        send.node->clock().drift_ppm()},
                       bytes);
}

void WireWatch::on_peer_frame(const PeerFrameSent& frame) {
    for (auto& checker : checkers_)
        checker->on_peer_frame(frame);
    // A leader sends one in the instant in which it begins its term.
    if (frame.op == peer::Op::HEARTBEAT) events_.view_replicas();
    if (events_.on_peer_frame) events_.on_peer_frame(frame);
}

void WireWatch::on_append(const PeerFrameSent& frame, const AppendHead& head) {
    for (auto& checker : checkers_)
        checker->on_append(frame, head);
}

void WireWatch::on_peer_frame_read(const PeerFrameSent& frame) {
    for (auto& checker : checkers_)
        checker->on_peer_frame_read(frame);
}

// A broker that lags may still know an earlier topic of that name.
std::optional<TopicId> WireWatch::find_topic(const std::string& name) const {
    const std::string native_name = native_name_of(name);
    std::optional<TopicId> newest;
    for (const auto& broker : brokers_) {
        // One that is stopping still responds.
        if (!broker->is_ready() && broker->node().scheduler().current() == nullptr) continue;
        const Topic* topic = broker->broker()->catalog().find_topic(native_name);
        if (topic != nullptr) newest = std::max(newest, std::optional(topic->topic_id));
    }
    return newest;
}

void WireWatch::end_dead_connections() {
    const std::vector<std::uint64_t> live = world_.network().connections();
    for (auto at = open_connections_.begin(); at != open_connections_.end();) {
        if (std::binary_search(live.begin(), live.end(), *at)) {
            ++at;
        } else {
            tap_.on_end(*at);
            at = open_connections_.erase(at);
        }
    }
}

}  // namespace mortar::sim
