#include "core/mqtt/inbox.h"

#include <utility>

#include "core/mqtt/text.h"

namespace mortar::mqtt {

void Inbox::begin_connection() {
    ++connection_;
    order_.clear();
    answered_.clear();
    std::erase_if(deliveries_, [this](const auto& item) { return !may_be_resent(item.second); });
}

void Inbox::forget_session() {
    deliveries_.clear();
    topics_.clear();
}

// After a connection in between, a DUP may be a new message that looks the same and whose first transmission was lost. The
// old copy can stand in for it only if it is still to be stored and no later message has gone ahead of it.
bool Inbox::may_be_resent(const Delivery& delivery) const {
    if (delivery.connection + 1 >= connection_) return true;
    return held_.contains(delivery.ack_id) && delivery.connection >= newest_message_connection_;
}

Inbox::Arrival Inbox::add(const MqttPublish& message) {
    if (message.qos == 0 && !is_persistent_) return {};
    const Content content{sha256(as_byte_span(as_view(message.topic))),
                          sha256(as_byte_span(as_view(message.payload)))};
    if (const auto found = deliveries_.find(message.packet_id);
        message.dup && found != deliveries_.end()) {
        const Delivery& first = found->second;
        if (first.content == content && may_be_resent(first)) {
            if (first.connection != connection_)
                expect_puback(message.packet_id, content, first.ack_id);
            return {false, 0};
        }
    }
    if (message.qos > 0 && has_crossed_puback(message, content)) return {false, 0};
    if (const std::optional<std::uint64_t> first = find_retained(message, content)) {
        if (message.qos > 0) expect_puback(message.packet_id, content, *first);
        return {false, 0};
    }
    std::uint64_t ack_id = 0;
    if (message.qos > 0) {
        ack_id = ++last_ack_id_;
        const std::size_t bytes = message.topic.size + message.payload.size;
        held_[ack_id] = bytes;
        held_bytes_ += bytes;
        newest_message_connection_ = connection_;
        expect_puback(message.packet_id, content, ack_id);
    }
    remember(message, content, ack_id);
    return {true, ack_id};
}

// A broker with a resend timer may send a DUP while the PUBACK is on its way. It is not a new message with a reused id: the first
// transmission of that would have arrived on this connection.
bool Inbox::has_crossed_puback(const MqttPublish& message, const Content& content) {
    // NATS can set DUP on a first transmission, so an id is forgotten before the ids wrap around.
    answered_.erase(static_cast<std::uint16_t>(message.packet_id + 0x8000));
    const auto found = answered_.find(message.packet_id);
    if (found == answered_.end()) return false;
    if (!message.dup || found->second.content != content) {
        answered_.erase(found);
        return false;
    }
    // The broker could take a second PUBACK for that of the id's next message, so it gets one only if it keeps resending.
    if (std::exchange(found->second.was_resent, true)) expect_puback(message.packet_id, content, 0);
    return true;
}

// Each SUBSCRIBE makes the broker send its retained messages again [3.8.4-3]. Returns the ack id of the earlier copy.
std::optional<std::uint64_t> Inbox::find_retained(const MqttPublish& message,
                                                  const Content& content) {
    const auto found = message.retain ? topics_.find(content.topic) : topics_.end();
    if (found == topics_.end() || found->second.retained_connection == connection_)
        return std::nullopt;
    Topic& topic = found->second;
    for (const Copy& copy : {topic.latest, topic.retained}) {
        if (copy.payload != content.payload || (message.qos > 0 && copy.ack_id == 0)) continue;
        topic.retained = copy;
        topic.retained_connection = connection_;
        return copy.ack_id;
    }
    return std::nullopt;
}

void Inbox::remember(const MqttPublish& message, const Content& content, std::uint64_t ack_id) {
    if (!is_persistent_) return;
    if (topics_.size() >= REMEMBERED_TOPICS_MAX && !topics_.contains(content.topic)) return;
    Topic& topic = topics_[content.topic];
    topic.latest = {content.payload, ack_id};
    if (!message.retain) return;
    topic.retained = topic.latest;
    topic.retained_connection = connection_;
}

void Inbox::expect_puback(std::uint16_t packet_id, const Content& content, std::uint64_t ack_id) {
    Delivery& delivery = deliveries_[packet_id];
    // The broker would take the PUBACK of an earlier message with this id for the new one's.
    order_.erase(delivery.position);
    delivery = {content, ack_id, connection_, ++last_position_};
    order_[delivery.position] = packet_id;
}

void Inbox::ack(std::uint64_t ack_id) {
    const auto found = held_.find(ack_id);
    if (found == held_.end()) return;
    held_bytes_ -= found->second;
    held_.erase(found);
}

std::optional<std::uint16_t> Inbox::due_puback() const {
    if (order_.empty()) return std::nullopt;
    const std::uint16_t packet_id = order_.begin()->second;
    if (held_.contains(deliveries_.find(packet_id)->second.ack_id)) return std::nullopt;
    return packet_id;
}

void Inbox::pop_puback() {
    const auto delivery = deliveries_.extract(order_.begin()->second);
    answered_[delivery.key()] = {delivery.mapped().content};
    order_.erase(order_.begin());
}

}  // namespace mortar::mqtt
