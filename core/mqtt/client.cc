#include "core/mqtt/client.h"

#include <string.h>

namespace {

// Requests leave room for a PUBACK and a PINGREQ, PUBACKs for a PINGREQ.
constexpr size_t PINGREQ_BYTES = 2;
constexpr size_t PUBACK_BYTES = 4;
// Buffers read in one call of process: a fast broker must not keep the caller for ever.
constexpr int READS_MAX = 64;
constexpr uint8_t RETURN_CODE_MAX = 5;
constexpr uint8_t SUBSCRIBE_FAILED = 0x80;

bool is_open(const MqttClient* client) {
    return client->state == MQTT_CONNECTING || client->state == MQTT_CONNECTED;
}

void leave(MqttClient* client, MqttState state) {
    client->state = state;
    const MqttTransport& transport = client->options.transport;
    if (transport.close != nullptr) transport.close(transport.context);
}

// False when the transport is broken; process tells the caller.
bool send_some(MqttClient* client, uint64_t now_ms) {
    const MqttTransport& transport = client->options.transport;
    while (client->unsent_bytes > 0) {
        const ptrdiff_t count =
            transport.send(transport.context, client->options.send_buffer + client->unsent_first,
                           client->unsent_bytes);
        if (count < 0) return false;
        if (count == 0) break;
        client->unsent_first += static_cast<size_t>(count);
        client->unsent_bytes -= static_cast<size_t>(count);
        client->sent_ms = now_ms;
    }
    if (client->unsent_bytes == 0) client->unsent_first = 0;
    return true;
}

// Puts what encode(at, capacity, size) writes behind the rest, and leaves so many bytes free.
template <class Encode>
MqttResult append(MqttClient* client, size_t reserved, Encode encode) {
    uint8_t* buffer = client->options.send_buffer;
    while (true) {
        const size_t end = client->unsent_first + client->unsent_bytes;
        const size_t all = client->options.send_buffer_bytes;
        size_t size = 0;
        const MqttResult result =
            encode(buffer + end, end + reserved < all ? all - end - reserved : 0, &size);
        if (result == MQTT_OK) client->unsent_bytes += size;
        if (result != MQTT_BUFSIZE || client->unsent_first == 0) return result;
        memmove(buffer, buffer + client->unsent_first, client->unsent_bytes);
        client->unsent_first = 0;
    }
}

// A packet that the caller asked for; sent as far as the transport takes it now.
template <class Encode>
MqttResult request(MqttClient* client, uint64_t now_ms, Encode encode) {
    if (client->state != MQTT_CONNECTED) return MQTT_NOT_CONNECTED;
    const MqttResult appended = append(client, PUBACK_BYTES + PINGREQ_BYTES, encode);
    if (appended == MQTT_OK && !send_some(client, now_ms)) client->has_more = true;
    return appended;
}

size_t place(const MqttClient* client, size_t index) {
    return (client->received_first + index) % MQTT_RECEIVED_MAX;
}

// Its place in received; MQTT_RECEIVED_MAX: none.
size_t find_received(const MqttClient* client, uint16_t packet_id) {
    for (size_t i = 0; i < client->received_count; ++i)
        if (client->received[place(client, i)].packet_id == packet_id) return place(client, i);
    return MQTT_RECEIVED_MAX;
}

void send_pubacks(MqttClient* client) {
    while (client->received_count > 0 && client->received[client->received_first].is_acked) {
        const uint16_t packet_id = client->received[client->received_first].packet_id;
        const auto encode = [&](uint8_t* at, size_t capacity, size_t* size) {
            return mqtt_encode_puback(at, capacity, packet_id, size);
        };
        if (append(client, PINGREQ_BYTES, encode) != MQTT_OK) return;
        client->received_first = static_cast<uint16_t>(place(client, 1));
        --client->received_count;
    }
}

void hand_out(MqttClient* client, const MqttPacket* packet) {
    client->options.on_packet(client->options.context, packet);
}

MqttResult on_connack(MqttClient* client, const MqttPacket* packet) {
    client->return_code = packet->return_code;
    if (packet->return_code > RETURN_CODE_MAX) return MQTT_PROTOCOL;
    // A session can only be there for whom it was kept, and was let in [3.2.2-1, 3.2.2-4].
    if (packet->session_present && (client->clean_session || packet->return_code != 0))
        return MQTT_PROTOCOL;
    if (packet->return_code != 0) return MQTT_CONNECT_REFUSED;
    client->state = MQTT_CONNECTED;
    hand_out(client, packet);
    return MQTT_OK;
}

MqttResult on_publish(MqttClient* client, const MqttPacket* packet) {
    const MqttPublish& publish = packet->publish;
    if (publish.qos > 1 || (publish.qos == 1 && publish.packet_id == 0)) return MQTT_PROTOCOL;
    if (!client->is_delegating && !mqtt_is_topic(publish.topic)) return MQTT_PROTOCOL;
    if (publish.qos == 0 || client->is_delegating) {
        hand_out(client, packet);
        return MQTT_OK;
    }
    // Sent again before its PUBACK: one PUBACK answers both.
    if (find_received(client, publish.packet_id) != MQTT_RECEIVED_MAX)
        return publish.dup ? MQTT_OK : MQTT_PROTOCOL;
    client->received[place(client, client->received_count)] = {publish.packet_id, false};
    ++client->received_count;
    hand_out(client, packet);
    if (client->options.manual_puback) return MQTT_OK;
    client->received[find_received(client, publish.packet_id)].is_acked = true;
    send_pubacks(client);
    return MQTT_OK;
}

bool are_granted(const MqttBytes& return_codes) {
    const auto* codes = static_cast<const uint8_t*>(return_codes.data);
    for (size_t i = 0; i < return_codes.size; ++i)
        if (codes[i] > 2 && codes[i] != SUBSCRIBE_FAILED) return false;
    return true;
}

// Of SUBACK and UNSUBACK, which has no return codes.
MqttResult on_request_answered(MqttClient* client, const MqttPacket* packet) {
    if (packet->packet_id == 0 || !are_granted(packet->return_codes)) return MQTT_PROTOCOL;
    for (auto& asked : client->requests) {
        if (asked.packet_id != packet->packet_id) continue;
        if (asked.count != packet->return_codes.size) return MQTT_PROTOCOL;
        asked.packet_id = 0;
        hand_out(client, packet);
        return MQTT_OK;
    }
    return MQTT_PROTOCOL;
}

MqttResult on_packet(MqttClient* client, const MqttPacket* packet) {
    if (client->state == MQTT_CONNECTING)
        return packet->type == MQTT_CONNACK ? on_connack(client, packet) : MQTT_PROTOCOL;
    switch (packet->type) {
        case MQTT_PUBLISH:
            return on_publish(client, packet);
        case MQTT_SUBACK:
        case MQTT_UNSUBACK:
            return on_request_answered(client, packet);
        case MQTT_PINGRESP:
            client->is_pinging = false;
            client->was_ping_answered = true;
            return MQTT_OK;
        case MQTT_PUBACK:
            if (packet->packet_id == 0) return MQTT_PROTOCOL;
            hand_out(client, packet);
            return MQTT_OK;
        default:
            return MQTT_PROTOCOL;  // a second CONNACK, and all of QoS 2
    }
}

bool has_no_room(const MqttClient* client) {
    return client->is_paused || client->received_count == MQTT_RECEIVED_MAX;
}

bool must_wait(const MqttClient* client, const MqttPacket* packet) {
    return packet->type == MQTT_PUBLISH && packet->publish.qos > 0 && has_no_room(client);
}

// The buffer is full of the beginning of a PUBLISH: its remaining length is rewritten in place, so that it ends with the buffer.
void cut_payload(MqttClient* client, size_t packet_bytes) {
    uint8_t* buffer = client->options.receive_buffer;
    size_t head_bytes = 2;
    while ((buffer[head_bytes - 1] & 0x80) != 0)
        ++head_bytes;
    size_t remaining = client->received_bytes - head_bytes;
    for (size_t i = 1; i < head_bytes; ++i, remaining >>= 7)
        buffer[i] = static_cast<uint8_t>((buffer[i] & 0x80u) | (remaining & 0x7f));
    client->skipped_bytes = packet_bytes - client->received_bytes;
}

// All whole packets of the buffer. has_more: one is left that there is no place for.
MqttResult decode_received(MqttClient* client) {
    uint8_t* buffer = client->options.receive_buffer;
    size_t first = 0;
    MqttResult result = MQTT_OK;
    while (result == MQTT_OK && is_open(client)) {
        MqttPacket packet;
        size_t used = 0;
        result = mqtt_decode(buffer + first, client->received_bytes - first, &packet, &used);
        if (result == MQTT_INCOMPLETE && used > client->options.receive_buffer_bytes) {
            if (!client->options.cut_payloads || buffer[first] >> 4 != MQTT_PUBLISH)
                return MQTT_BUFSIZE;
            if (client->received_bytes - first < client->options.receive_buffer_bytes) break;
            cut_payload(client, used);
            result = mqtt_decode(buffer, client->received_bytes, &packet, &used);
        }
        if (result != MQTT_OK) break;
        if (must_wait(client, &packet)) {
            client->has_more = true;
            break;
        }
        first += used;
        result = on_packet(client, &packet);
    }
    client->received_bytes -= first;
    if (first > 0) memmove(buffer, buffer + first, client->received_bytes);
    return result == MQTT_INCOMPLETE ? MQTT_OK : result;
}

MqttResult receive(MqttClient* client) {
    const MqttTransport& transport = client->options.transport;
    client->has_more = false;
    for (int i = 0; i < READS_MAX; ++i) {
        const MqttResult decoded = decode_received(client);
        if (decoded != MQTT_OK || client->has_more || !is_open(client)) return decoded;
        size_t room = client->options.receive_buffer_bytes - client->received_bytes;
        if (client->skipped_bytes > 0 && client->skipped_bytes < room) room = client->skipped_bytes;
        const ptrdiff_t count = transport.receive(
            transport.context, client->options.receive_buffer + client->received_bytes, room);
        if (count < 0) return MQTT_TRANSPORT;
        if (count == 0) return MQTT_OK;
        // On a slow link the PINGRESP waits behind a large message.
        if (mqtt_client_is_mid_message(client)) client->is_pinging = false;
        if (client->skipped_bytes > 0) {
            client->skipped_bytes -= static_cast<size_t>(count);
        } else {
            client->received_bytes += static_cast<size_t>(count);
        }
    }
    client->has_more = true;
    return MQTT_OK;
}

// What the client waits for: since when, and how long.
struct Timer {
    uint64_t since_ms;
    uint64_t limit_ms;  // 0: nothing
};
Timer timer_of(const MqttClient* client) {
    const uint64_t keepalive_ms = client->keepalive_ms;
    if (client->state == MQTT_CONNECTING)
        return {client->waited_ms,
                keepalive_ms > 0 ? keepalive_ms : uint64_t{MQTT_CONNECT_TIMEOUT_MS}};
    if (client->is_pinging) return {client->waited_ms, keepalive_ms};
    return {client->sent_ms, keepalive_ms * 3 / 4};
}

MqttResult look_at_clock(MqttClient* client, uint64_t now_ms) {
    const Timer timer = timer_of(client);
    if (timer.limit_ms == 0 || now_ms - timer.since_ms < timer.limit_ms) return MQTT_OK;
    if (client->state == MQTT_CONNECTING) return MQTT_CONNECT_TIMEOUT;
    if (client->is_pinging) return MQTT_KEEPALIVE_TIMEOUT;
    append(client, 0, mqtt_encode_pingreq);  // the others left room for it
    client->is_pinging = true;
    client->waited_ms = now_ms;
    return send_some(client, now_ms) ? MQTT_OK : MQTT_TRANSPORT;
}

MqttResult work(MqttClient* client, uint64_t now_ms) {
    // A clock that jumped back: the wait begins anew.
    if (now_ms < client->sent_ms) client->sent_ms = now_ms;
    if (now_ms < client->waited_ms) client->waited_ms = now_ms;
    const MqttResult received = receive(client);
    if (received != MQTT_OK || !is_open(client)) return received;
    // The PINGRESP may stand behind what there is no place for: it is not missed, and the next PINGREQ leaves in time.
    if (client->has_more) client->is_pinging = false;
    send_pubacks(client);
    if (!send_some(client, now_ms)) return MQTT_TRANSPORT;
    return look_at_clock(client, now_ms);
}

}  // namespace

void mqtt_client_init(MqttClient* client, const MqttOptions* options) {
    *client = MqttClient{};
    client->options = *options;
}

MqttResult mqtt_client_connect(MqttClient* client, const MqttConnect* connect, uint64_t now_ms) {
    if (is_open(client)) return MQTT_PROTOCOL;
    size_t size = 0;
    const MqttResult encoded = mqtt_encode_connect(
        client->options.send_buffer, client->options.send_buffer_bytes, connect, &size);
    if (encoded != MQTT_OK) return encoded;
    const MqttOptions options = client->options;
    mqtt_client_init(client, &options);
    client->state = MQTT_CONNECTING;
    client->clean_session = connect->clean_session;
    client->keepalive_ms = uint64_t{connect->keepalive_s} * 1000;
    client->sent_ms = now_ms;
    client->waited_ms = now_ms;
    client->unsent_bytes = size;
    if (!send_some(client, now_ms)) client->has_more = true;
    return MQTT_OK;
}

MqttResult mqtt_client_process(MqttClient* client, uint64_t now_ms) {
    if (client->state == MQTT_ERROR) return client->error;
    if (!is_open(client)) return MQTT_NOT_CONNECTED;
    const MqttResult result = work(client, now_ms);
    if (result == MQTT_OK) return MQTT_OK;
    client->error = result;
    leave(client, MQTT_ERROR);
    return result;
}

uint64_t mqtt_client_next_deadline(const MqttClient* client, uint64_t now_ms) {
    if (!is_open(client)) return UINT64_MAX;
    if (client->has_more && mqtt_client_is_reading(client)) return now_ms;
    const Timer timer = timer_of(client);
    if (timer.limit_ms == 0) return UINT64_MAX;
    const uint64_t due_ms = (timer.since_ms < now_ms ? timer.since_ms : now_ms) + timer.limit_ms;
    return due_ms > now_ms ? due_ms : now_ms;
}

size_t mqtt_client_unsent_bytes(const MqttClient* client) {
    return client->unsent_bytes;
}

bool mqtt_client_is_reading(const MqttClient* client) {
    return !client->has_more || !has_no_room(client);
}

void mqtt_client_delegate_messages(MqttClient* client) {
    client->is_delegating = true;
}

void mqtt_client_pause(MqttClient* client, bool is_paused) {
    client->is_paused = is_paused;
}

bool mqtt_client_is_mid_message(const MqttClient* client) {
    return client->skipped_bytes > 0 ||
           (client->received_bytes > 0 && client->options.receive_buffer[0] >> 4 == MQTT_PUBLISH);
}

MqttResult mqtt_client_ping(MqttClient* client, uint64_t now_ms) {
    const MqttResult sent = request(client, now_ms, mqtt_encode_pingreq);
    if (sent != MQTT_OK || client->is_pinging) return sent;
    client->is_pinging = true;
    client->waited_ms = now_ms;
    return MQTT_OK;
}

void mqtt_client_extend_ping(MqttClient* client, uint64_t extra_ms) {
    if (client->is_pinging) client->waited_ms += extra_ms;
}

MqttResult mqtt_client_publish(MqttClient* client, const MqttPublish* publish, uint64_t now_ms) {
    return request(client, now_ms, [&](uint8_t* at, size_t capacity, size_t* size) {
        return mqtt_encode_publish(at, capacity, publish, size);
    });
}

namespace {

// Remembers the request when it was sent; MQTT_BUFSIZE when too many wait, MQTT_PROTOCOL when its id waits already.
template <class Encode>
MqttResult request_with_answer(MqttClient* client, uint16_t packet_id, size_t count,
                               uint64_t now_ms, Encode encode) {
    auto* free = client->requests;
    const auto* end = client->requests + MQTT_REQUESTS_MAX;
    for (const auto& asked : client->requests)
        if (packet_id != 0 && asked.packet_id == packet_id) return MQTT_PROTOCOL;
    while (free != end && free->packet_id != 0)
        ++free;
    if (free == end) return MQTT_BUFSIZE;
    if (count > UINT16_MAX) return MQTT_PROTOCOL;
    const MqttResult sent = request(client, now_ms, encode);
    if (sent == MQTT_OK) *free = {packet_id, static_cast<uint16_t>(count)};
    return sent;
}

}  // namespace

MqttResult mqtt_client_subscribe(MqttClient* client, uint16_t packet_id,
                                 const MqttSubscription* subscriptions, size_t count,
                                 uint64_t now_ms) {
    return request_with_answer(
        client, packet_id, count, now_ms, [&](uint8_t* at, size_t capacity, size_t* size) {
            return mqtt_encode_subscribe(at, capacity, packet_id, subscriptions, count, size);
        });
}

MqttResult mqtt_client_unsubscribe(MqttClient* client, uint16_t packet_id, const MqttBytes* filters,
                                   size_t count, uint64_t now_ms) {
    return request_with_answer(
        client, packet_id, 0, now_ms, [&](uint8_t* at, size_t capacity, size_t* size) {
            return mqtt_encode_unsubscribe(at, capacity, packet_id, filters, count, size);
        });
}

MqttResult mqtt_client_puback(MqttClient* client, uint16_t packet_id, uint64_t now_ms) {
    if (client->state != MQTT_CONNECTED) return MQTT_NOT_CONNECTED;
    if (client->is_delegating) {
        return request(client, now_ms, [&](uint8_t* to, size_t capacity, size_t* size) {
            return mqtt_encode_puback(to, capacity, packet_id, size);
        });
    }
    const size_t at = find_received(client, packet_id);
    if (at == MQTT_RECEIVED_MAX || client->received[at].is_acked) return MQTT_PROTOCOL;
    client->received[at].is_acked = true;
    send_pubacks(client);
    if (!send_some(client, now_ms)) client->has_more = true;
    return MQTT_OK;
}

MqttResult mqtt_client_disconnect(MqttClient* client, uint64_t now_ms) {
    if (!is_open(client)) return MQTT_NOT_CONNECTED;
    append(client, 0, mqtt_encode_disconnect);
    send_some(client, now_ms);
    leave(client, MQTT_DISCONNECTED);
    return MQTT_OK;
}
