/* The MQTT core as a C program on a small device uses it: C99, no heap. Whoever calls malloc once main runs aborts. */
#include <stdlib.h>
#include <string.h>

#include "core/mqtt/client.h"

static int is_trapping;
static union {
    char bytes[1 << 20];
    long double alignment;
} before_main;
static size_t used_bytes;

void* malloc(size_t size) {
    if (is_trapping) abort();
    used_bytes = (used_bytes + 15) & ~(size_t)15;
    if (size > sizeof before_main.bytes - used_bytes) return NULL;
    used_bytes += size;
    return before_main.bytes + used_bytes - size;
}
void free(void* block) {
    if (is_trapping && block != NULL) abort();
}
void* calloc(size_t count, size_t size) {
    return malloc(count * size); /* fresh static memory is zero */
}
void* realloc(void* block, size_t size) {
    (void)block;
    (void)size;
    abort();
}

/* A broker of one connection: it answers CONNECT and SUBSCRIBE, and sends each message back. */
typedef struct Broker {
    uint8_t out[512];
    size_t out_bytes;
    int puback_count;
} Broker;

static void say(Broker* broker, const uint8_t* bytes, size_t size) {
    memcpy(broker->out + broker->out_bytes, bytes, size);
    broker->out_bytes += size;
}

/* The client sends whole packets here, one at a time. */
static ptrdiff_t to_broker(void* context, const uint8_t* bytes, size_t size) {
    static const uint8_t CONNACK[] = {0x20, 2, 0, 0};
    Broker* broker = context;
    switch (bytes[0] >> 4) {
        case MQTT_CONNECT:
            say(broker, CONNACK, sizeof CONNACK);
            break;
        case MQTT_SUBSCRIBE: {
            const uint8_t suback[] = {0x90, 3, bytes[2], bytes[3], 1};
            say(broker, suback, sizeof suback);
            break;
        }
        case MQTT_PUBLISH:
            say(broker, bytes, size);
            break;
        case MQTT_PUBACK:
            ++broker->puback_count;
            break;
        default:
            break;
    }
    return (ptrdiff_t)size;
}

static ptrdiff_t from_broker(void* context, uint8_t* bytes, size_t size) {
    Broker* broker = context;
    if (size > broker->out_bytes) size = broker->out_bytes;
    memcpy(bytes, broker->out, size);
    memmove(broker->out, broker->out + size, broker->out_bytes - size);
    broker->out_bytes -= size;
    return (ptrdiff_t)size;
}

static void count_messages(void* context, const MqttPacket* packet) {
    if (packet->type == MQTT_PUBLISH && packet->publish.payload.size == 4 &&
        memcmp(packet->publish.payload.data, "21.5", 4) == 0)
        ++*(int*)context;
}

int main(void) {
    static uint8_t received[128], unsent[128];
    Broker broker = {{0}, 0, 0};
    int message_count = 0;
    MqttClient client;
    MqttOptions options = {{&broker, to_broker, from_broker, NULL},
                           count_messages,
                           &message_count,
                           received,
                           sizeof received,
                           unsent,
                           sizeof unsent,
                           false,
                           false};
    MqttConnect hello = {{"sensor", 6}, NULL, NULL, NULL, 60, true};
    MqttSubscription rooms = {{"room/+", 6}, 1};
    MqttPublish reading = {{"room/1", 6}, {"21.5", 4}, 7, 1, false, false};
    uint64_t now_ms = 1000;
    int i;

    is_trapping = 1;
    mqtt_client_init(&client, &options);
    if (mqtt_client_connect(&client, &hello, now_ms) != MQTT_OK) return 1;
    if (mqtt_client_process(&client, now_ms) != MQTT_OK) return 2;
    if (mqtt_client_subscribe(&client, 1, &rooms, 1, now_ms) != MQTT_OK) return 3;
    for (i = 0; i < 1000; ++i) {
        if (mqtt_client_publish(&client, &reading, ++now_ms) != MQTT_OK) return 4;
        if (mqtt_client_process(&client, now_ms) != MQTT_OK) return 5;
    }
    if (message_count != 1000 || broker.puback_count != 1000) return 6;
    return mqtt_client_disconnect(&client, now_ms) == MQTT_OK ? 0 : 7;
}
