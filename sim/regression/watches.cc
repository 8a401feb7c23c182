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

SentPeerFrames::SentPeerFrames(Site& site, const BrokerNode& broker,
                               std::function<void(const PeerFrameSent&)> on_frame)
    : site_(site) {
    site.observe_peer_frames([&broker, on_frame = std::move(on_frame)](const PeerFrameSent& frame) {
        if (frame.from == broker.index()) on_frame(frame);
    });
}

SentPeerFrames::~SentPeerFrames() {
    site_.observe_peer_frames(nullptr);
}

}  // namespace mortar::sim
