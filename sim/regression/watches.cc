#include "sim/regression/watches.h"

#include <utility>

namespace mortar::sim {

LoggedEvents::LoggedEvents(BrokerNode& broker)
    : world_(broker.node().world()), outer_sink_(world_.log_sink()) {
    world_.set_log_sink(
        [this, &broker](const SimNode& node, LogLevel level, std::string_view line) {
            if (&node == &broker.node()) events_.emplace(line.substr(0, line.find(' ')));
            if (outer_sink_) outer_sink_(node, level, line);
        });
}

LoggedEvents::~LoggedEvents() {
    world_.set_log_sink(std::move(outer_sink_));
}

SentPeerFrames::SentPeerFrames(BrokerNode& broker, PeerTap::OnFrame on_frame)
    : network_(broker.node().world().network()), tap_(std::move(on_frame)) {
    MORTAR_ASSERT(!broker.node().alive());
    network_.set_send_hook([this, &broker, port = ":" + std::to_string(PEER_PORT)](
                               const SendInfo& send, ByteSpan bytes) {
        if (send.node != &broker.node()) return;
        if (!send.local_address.ends_with(port) && !send.peer_address.ends_with(port)) return;
        PeerFrameSent way;
        way.conn = send.conn_id;
        tap_.on_bytes(way, bytes);
    });
}

SentPeerFrames::~SentPeerFrames() {
    network_.set_send_hook(nullptr);
}

}  // namespace mortar::sim
