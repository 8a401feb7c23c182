// First byte: how many bytes the transport gives at once, and whether PUBACKs are the caller's. Rest: what a hostile broker says.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "core/base/assert.h"
#include "core/mqtt/client.h"

namespace {

struct HostileBroker {
    const std::uint8_t* next;
    std::size_t left;
    std::size_t at_once;
    MqttClient client;
    std::array<std::uint8_t, 64> received;
    std::array<std::uint8_t, 64> unsent;
};

std::ptrdiff_t send(void*, const std::uint8_t*, std::size_t size) {
    return static_cast<std::ptrdiff_t>(std::min<std::size_t>(size, 3));
}

std::ptrdiff_t receive(void* context, std::uint8_t* bytes, std::size_t size) {
    auto& broker = *static_cast<HostileBroker*>(context);
    size = std::min({size, broker.left, broker.at_once});
    std::memcpy(bytes, broker.next, size);
    broker.next += size;
    broker.left -= size;
    return static_cast<std::ptrdiff_t>(size);
}

// Reads all that the packet points to.
void on_packet(void* context, const MqttPacket* packet) {
    auto& broker = *static_cast<HostileBroker*>(context);
    std::array<std::uint8_t, 64> copy;
    for (const MqttBytes& bytes :
         {packet->publish.topic, packet->publish.payload, packet->return_codes}) {
        MORTAR_ASSERT(bytes.size <= copy.size());
        if (bytes.size > 0) std::memcpy(copy.data(), bytes.data, bytes.size);
    }
    if (packet->type != MQTT_PUBLISH) return;
    MORTAR_ASSERT(mqtt_is_topic(packet->publish.topic));
    if (packet->publish.qos == 1 && broker.client.options.manual_puback &&
        packet->publish.packet_id % 3 != 0)
        mqtt_client_puback(&broker.client, packet->publish.packet_id, 0);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size == 0) return 0;
    static constexpr std::uint8_t CONNACK[] = {0x20, 2, 0, 0};
    HostileBroker broker{CONNACK, sizeof CONNACK, 1 + data[0] % 64U, {}, {}, {}};
    const MqttOptions options{{&broker, send, receive, nullptr},
                              on_packet,
                              &broker,
                              broker.received.data(),
                              broker.received.size(),
                              broker.unsent.data(),
                              broker.unsent.size(),
                              data[0] >= 128,
                              (data[0] & 64) != 0};
    const MqttConnect hello{{"c", 1}, nullptr, nullptr, nullptr, 10, true};
    const MqttSubscription all{{"#", 1}, 1};
    mqtt_client_init(&broker.client, &options);
    mqtt_client_connect(&broker.client, &hello, 0);
    mqtt_client_process(&broker.client, 0);
    mqtt_client_subscribe(&broker.client, 1, &all, 1, 0);
    broker.next = data + 1;
    broker.left = size - 1;
    for (std::uint64_t now_ms = 0; now_ms < 200'000; now_ms += 1'000)
        if (mqtt_client_process(&broker.client, now_ms) != MQTT_OK) break;
    MORTAR_ASSERT(broker.client.state == MQTT_ERROR);  // nobody answers the ping
    return 0;
}
