#include "sim/run/traffic_watch.h"

#include <algorithm>

namespace mortar::sim {

void TrafficWatch::on_send(const SendInfo& send, ByteSpan bytes) {
    if (state_.probe) state_.probe->on_send(send, bytes);
    ++state_.report.events;
    const bool is_of_broker = state_.broker_of(*send.node) != nullptr;
    if (state_.is_cluster() && is_of_peer_port(send)) {
        if (is_of_broker) on_peer_bytes(send, bytes);
        return;
    }
    if (is_of_kafka_port(send)) {
        if (!is_of_broker) return kafka_tap_.on_client_bytes(send.conn_id, bytes);
        if (state_.is_cluster()) leaders_.view_replicas();
        state_.view.broker_of.emplace(send.conn_id, state_.broker_of(*send.node)->index());
        return kafka_tap_.on_broker_bytes(send.conn_id, bytes);
    }
    if (is_of_broker) {
        if (state_.is_cluster()) leaders_.view_replicas();
        state_.view.broker_of.emplace(send.conn_id, state_.broker_of(*send.node)->index());
        tap_.on_broker_bytes(send.conn_id, bytes);
    } else {
        tap_.on_client_bytes(send.conn_id, bytes);
    }
    open_connections_.insert(send.conn_id);
}

bool TrafficWatch::is_of_peer_port(const SendInfo& send) {
    static const std::string PORT = ":" + std::to_string(PEER_PORT);
    return send.local_address.ends_with(PORT) || send.peer_address.ends_with(PORT);
}

void TrafficWatch::on_peer_bytes(const SendInfo& send, ByteSpan bytes) {
    std::size_t to = STRANGER;
    for (const auto& broker : state_.brokers) {
        if (send.peer_address.starts_with(broker->name())) to = broker->index();
    }
    peer_tap_.on_bytes({send.conn_id, state_.broker_of(*send.node)->index(), to, state_.world.now(),
                        send.node->life(), send.node->clock().drift_ppm()},
                       bytes);
}

void TrafficWatch::on_peer_frame(const PeerFrameSent& frame) {
    for (auto& checker : state_.checkers)
        checker->on_peer_frame(frame);
    // A leader sends one in the instant in which it takes office.
    if (frame.op == peer::Op::HEARTBEAT) leaders_.view_replicas();
    faults_.on_moment(state_.brokers[frame.from]->node(), {peer::op_name(frame.op)});
}

// A broker that lags may still know an earlier topic of that name.
std::optional<TopicId> TrafficWatch::find_topic(const std::string& name) const {
    std::optional<TopicId> newest;
    for (const auto& broker : state_.brokers) {
        // One that is stopping still responds.
        if (!broker->is_ready() && broker->node().scheduler().current() == nullptr) continue;
        const Topic* topic = broker->broker()->catalog().find_topic(name);
        if (topic != nullptr) newest = std::max(newest, std::optional(topic->topic_id));
    }
    return newest;
}

void TrafficWatch::end_dead_connections() {
    const std::vector<std::uint64_t> live = state_.world.network().connections();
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
