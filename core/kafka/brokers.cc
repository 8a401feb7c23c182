#include "core/kafka/brokers.h"

namespace mortar::kafka {

Brokers::Brokers(Log& log, NodeId self, std::string address, const peer::PeerRoster* roster,
                 peer::PeerHandler& next)
    : log_(log), address_(std::move(address)), roster_(roster), next_(next) {
    if (!address_.empty()) live_[self] = {parse_address(address_).value()};
}

std::optional<std::uint16_t> Brokers::peer_version(NodeId node) const {
    if (roster_ == nullptr || !live_.contains(node)) return std::nullopt;
    const peer::PeerChannel* channel = roster_->channel(node, peer::Lane::CONTROL);
    return channel == nullptr ? std::nullopt : std::optional(channel->version());
}

bool Brokers::send_call(NodeId node, ByteSpan call) const {
    constexpr std::size_t QUEUED_BYTES_MAX = 64u << 10;  // heartbeats share the channel
    if (roster_ == nullptr || !live_.contains(node)) return false;
    peer::PeerChannel* channel = roster_->channel(node, peer::Lane::CONTROL);
    if (channel == nullptr || channel->version() < peer::PEER_VERSION_OF_KAFKA ||
        channel->queued_bytes() >= QUEUED_BYTES_MAX)
        return false;
    channel->send_message(peer::Kafka{{}, call});
    return true;
}

void Brokers::on_channel_up(peer::PeerChannel& channel) {
    if (!address_.empty() && channel.is_dialed() && channel.lane() == peer::Lane::CONTROL &&
        channel.version() >= peer::PEER_VERSION_OF_KAFKA)
        channel.send_message(peer::Kafka{as_byte_span(address_), {}});
    next_.on_channel_up(channel);
}

void Brokers::on_channel_down(peer::PeerChannel& channel) {
    const auto found = live_.find(channel.peer());
    if (found != live_.end() && found->second.told_on == &channel) live_.erase(found);
    next_.on_channel_down(channel);
}

Result<void> Brokers::on_frame(Fiber& fiber, peer::PeerChannel& channel, peer::Op op,
                               ByteSpan payload) {
    if (op != peer::Op::KAFKA) return next_.on_frame(fiber, channel, op, payload);
    const peer::Kafka told = MORTAR_TRY(peer::decode<peer::Kafka>(payload));
    if (!told.address.empty())
        live_[channel.peer()] = {MORTAR_TRY(parse_address(as_string_view(told.address))), &channel};
    if (!address_.empty() && as_string_view(told.address) == address_) {
        log_.error("kafka_address_shared", {{"node", std::to_string(channel.peer().value)},
                                            {"addr", address_},
                                            {"advice", "give each node its own advertise_kafka"}});
    }
    if (!told.call.empty() && on_call_) return on_call_(channel.peer(), told.call);
    return {};
}

}  // namespace mortar::kafka
